package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestSharePartitionsDefaultToOne(t *testing.T) {
	for stored, want := range map[string]uint16{"": 1, "8": 8} {
		v := &state.ControlView{Settings: map[string]string{keySharePartitions: stored}}
		if got := SharePartitions(v); got != want {
			t.Errorf("%q: %d partitions, want %d", stored, got, want)
		}
	}
}
