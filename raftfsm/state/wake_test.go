package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestWakeIsABroadcastUnlessAMessageIsForFew(t *testing.T) {
	r := newRig(t, state.Options{})
	const fleet = 20
	for i := range fleet {
		id := fmt.Sprint(i)
		r.one(command.OK, sub(r.connect(id), filters(1, "all", id)...))
	}
	r.do(pub("1", "x", 1), pub("all", "x", 1), pub("2", "x", 1))
	if len(r.fx.Wakes) != fleet {
		t.Fatalf("%d sessions are woken", len(r.fx.Wakes))
	}
	for _, w := range r.fx.Wakes {
		if id := w.Key.ClientID; w.Broadcast == (id == "1" || id == "2") {
			t.Errorf("session %s: Broadcast is %v", id, w.Broadcast)
		}
	}
}
