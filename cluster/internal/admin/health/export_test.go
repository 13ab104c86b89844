package health

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
)

// ComeUpBehind makes a node one that came up just now, while its shard 1 had committed more than it has
// applied: behind entries more.
func (mo *Monitor) ComeUpBehind(behind uint64) {
	mo.routes.Mu.Lock()
	defer mo.routes.Mu.Unlock()
	mo.routes.Shards[1].Since = mo.groups.Replica(1).State.Applied() + behind
	mo.caughtUp.Store(false)
}

// Linked says whether this node keeps a link to another, up or down.
func (mo *Monitor) Linked(node string) bool {
	return slices.ContainsFunc(mo.peers.Links.Stats(), func(l peer.LinkStats) bool { return l.Node == node })
}
