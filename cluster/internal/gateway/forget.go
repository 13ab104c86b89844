package gateway

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// processGone reports whether v proves that an incarnation of a node has ended. The view may be older than a
// route, so a node that it lacks is gone only if the view has reached the node's registration.
func processGone(v *state.ControlView, node string, incarnation uint64) bool {
	rec := v.Nodes[node]
	if rec == nil {
		return v.Forgotten(node) && v.Index >= incarnation
	}
	return rec.Incarnation > incarnation || rec.Incarnation == incarnation && !rec.Up
}

// DropPeers deletes the forward positions, route notes and metrics of the nodes that gone selects. gone is
// called under locks and must not block.
func (gw *Gateway) DropPeers(gone func(node string) bool) {
	gw.sink.mu.Lock()
	maps.DeleteFunc(gw.sink.sources, func(node string, _ *forwardSource) bool { return gone(node) })
	gw.sink.mu.Unlock()
	gw.routes.Table.ForgetNodes(gone)
	gw.met.peers.Range(func(key, _ any) bool {
		if node := key.(string); gone(node) {
			gw.met.peers.Delete(node)
			gw.met.forwards.DeletePartialMatch(prometheus.Labels{"peer": node})
		}
		return true
	})
}
