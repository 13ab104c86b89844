package origin

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The relay that a will waits for can be the last entry of the same pump.
func TestHandedOverEntriesLeaveRoomForTheirRelays(t *testing.T) {
	p := &Pump{machine: &originList{}}
	for seq := uint64(1); seq <= maxSpan; seq++ {
		p.start(&state.Originated{Seq: seq}, 100)
		p.setRelaying(seq, true)
		p.answered(seq, nil)
	}
	p.setRelaying(2, false)
	if room, _ := p.room(); room != window || len(p.confirmed) != 1 {
		t.Errorf("room for %d entries, and %d confirmed, want %d and 1", room, len(p.confirmed), window)
	}
}
