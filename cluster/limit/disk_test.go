package limit

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestFullDiskOfANodeThatIsGone: it refuses nobody's publishes once the node has ended or was removed.
func TestFullDiskOfANodeThatIsGone(t *testing.T) {
	now := time.Now()
	var p peerAlarms
	p.note("n2", true, now)
	view := func(rec state.NodeInfo) *state.ControlView {
		return &state.ControlView{Nodes: map[string]*state.NodeInfo{"n2": &rec}}
	}
	if !p.any(view(state.NodeInfo{State: command.NodeReady, Up: true}), now) {
		t.Error("the full disk of a node that is up does not count")
	}
	if p.any(view(state.NodeInfo{State: command.NodeReady}), now) {
		t.Error("the full disk of a node that is down counts")
	}
	if p.any(view(state.NodeInfo{State: command.NodeRemoved}), now) {
		t.Error("the full disk of a node that was removed counts")
	}
}
