package origin

import (
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Messages that are never answered fill the window. The next one must be sent, and sent again after a failure.
func TestUnavailableTargetStallsNoOtherMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := make([]state.Originated, pageSize+1)
		for i := range items {
			items[i] = state.Originated{Seq: uint64(i + 1), Encoded: make([]byte, windowBytes/pageSize)}
		}
		stalled, attempts := 0, 0
		routeAll(t, items, func(o *state.Originated, done func(session.Outcome)) {
			if o.Seq <= pageSize {
				stalled++
			} else if attempts++; attempts == 1 {
				done(session.Outcome{Err: ErrPayloadGone})
			} else {
				done(session.Outcome{})
			}
		})
		if stalled != pageSize || attempts != 2 {
			t.Errorf("%d stalled messages and %d attempts of the last one, want %d and 2", stalled, attempts, pageSize)
		}
	})
}
