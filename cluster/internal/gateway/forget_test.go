package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Messages for a process that counts as gone are acknowledged without delivery, so a view that lags behind a
// route must not decide that.
func TestProcessGone(t *testing.T) {
	const gateway = "edge~0123456789ab"
	v := &state.ControlView{Index: 20, Nodes: map[string]*state.NodeInfo{"up": {Incarnation: 9, Up: true}, "down": {Incarnation: 9}}}
	for _, c := range []struct {
		node        string
		incarnation uint64
		gone        bool
	}{
		{"up", 9, false}, {"up", 8, true}, {"down", 9, true}, {"down", 21, false},
		{"new", 21, false}, {gateway, 21, false}, {gateway, 19, true},
	} {
		if processGone(v, c.node, c.incarnation) != c.gone {
			t.Errorf("%+v", c)
		}
	}
}
