package listener

import (
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Pause pauses or resumes the named port, and returns its new state.
func (ps *Ports) Pause(name string, pause bool) (view.Listener, *view.Refusal) {
	var names []string
	for i, port := range ps.ports {
		if port == nil {
			continue
		}
		d := ps.networks[i]
		names = append(names, d.name)
		if d.name != name {
			continue
		}
		if d.paused.Swap(pause) != pause {
			d.follow()
			msg, event := "listener resumed", "listener.resumed"
			if pause {
				msg, event = "listener paused by an operator", "listener.paused"
			}
			ps.Log.Info(msg, zap.String("event", event), zap.String("listener", d.name), zap.Stringer("addr", port.Addr()))
		}
		for _, st := range ps.List() {
			if st.Name == d.name {
				return st, nil
			}
		}
	}
	have := "it has none"
	if len(names) > 0 {
		have = "it has " + strings.Join(names, ", ")
	}
	return view.Listener{}, &view.Refusal{Code: view.CodeNotFound, Detail: fmt.Sprintf("there is no listener %q on node %s: %s", name, ps.NodeID, have)}
}

// Check returns the listeners' check for /readyz. It fails if the node does not serve or every port is
// paused. Its detail names the paused ports, also when it passes.
func (ps *Ports) Check() view.Check {
	var paused []string
	open := 0
	for i, port := range ps.ports {
		switch {
		case port == nil:
		case ps.networks[i].paused.Load():
			paused = append(paused, ps.networks[i].name)
		default:
			open++
		}
	}
	if !ps.Phase().Serving() {
		return view.Check{Name: "listeners", Detail: "client listeners are not up"}
	}
	c := view.Check{Name: "listeners", OK: true}
	if len(paused) > 0 {
		c.OK, c.Detail = open > 0, "paused by an operator (flotilla listener resume): "+strings.Join(paused, ", ")
	}
	return c
}
