package gateway

import (
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// followSplits tells the route table of a newer slot map. The table calls switchTo once it has the routes of
// the new shards.
func (gw *Gateway) followSplits(v *state.ControlView) {
	if next := gw.groups.Routing().Next(v); next != nil {
		gw.routes.Follow(next.Generations(), func() { gw.switchTo(next) })
	}
}

// switchTo adopts a slot map. It runs under the lock of the route table.
func (gw *Gateway) switchTo(next *group.Routing) {
	old := gw.groups.Routing()
	for id := old.Shards() + 1; id <= next.Shards(); id++ {
		gw.noteEpoch(id, gw.epochs[next.Parent(id)].Load()) // a child continues the epochs of its parent
	}
	gw.groups.Switch(next)
	gw.Log.Debug("switched to a new slot map", zap.Uint32("shards", next.Shards()))
	// A session that has moved may have missed a wakeup or a takeover between the two replicas.
	moved := func(r *group.Routing, shard uint32) bool {
		return !old.Has(shard) || old.Generation(shard) != r.Generation(shard)
	}
	gw.Go(func() {
		gw.wakeSessions(func(shard uint32) bool { return !old.Has(shard) })
		gw.endOver(gw.Ctx, moved)
	})
}
