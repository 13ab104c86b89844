package origin

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestResendOfARelayIncludesTheLaterValues_I14(t *testing.T) {
	p := idlePump()
	for attempt, first := range []error{local.ErrLaneReset, nil} {
		for seq := uint64(1); seq <= 3; seq++ {
			if !p.start(&state.Originated{Seq: seq, Key: command.SessionKey{ClientID: "t"}, Flags: command.Relay}, 1) {
				t.Fatalf("attempt %d leaves out message %d", attempt, seq)
			}
		}
		p.answered(3, nil)
		p.answered(2, nil)
		p.answered(1, first)
	}
	if !slices.Equal(p.confirmed, []uint64{1, 2, 3}) || p.failures != 0 || p.open != 3 {
		t.Errorf("confirmed %v with %d failures and open at %d, want all three in order", p.confirmed, p.failures, p.open)
	}
}
