package group

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Routing is an immutable snapshot of the slot map, with the generation of each shard and the lane to it. It
// follows the view only when the node has the routes of the new shards.
//
// A shard number has a meaning only within one snapshot, so a caller must take the number and the lane from
// the same one. An outdated snapshot remains safe: its lanes pass commands to both halves of a split shard, and
// its reads are refused.
type Routing struct {
	gs     *Set
	slots  [router.Slots]uint16 // the shard of each slot
	ranges []command.ShardRange // by shard; index 0 is unused
	lanes  []*lane.Lane         // by shard; index 0 is unused
}

// newRouting returns the snapshot of a view, without lanes.
func (gs *Set) newRouting(v *state.ControlView) *Routing {
	r := &Routing{gs: gs, ranges: append([]command.ShardRange{{}}, v.Ranges()...), lanes: make([]*lane.Lane, v.Shards+1)}
	for i := range r.slots {
		r.slots[i] = uint16(v.Shard(uint16(i)))
	}
	return r
}

// Routing returns the current snapshot, or nil before OpenLanes.
func (gs *Set) Routing() *Routing { return gs.routing.Load() }

// RoutedShards returns the number of shards in the current snapshot, or 0 before OpenLanes. Each split adds a
// shard, so the number identifies the slot map.
func (gs *Set) RoutedShards() uint32 { return gs.Routing().Shards() }

// Shards returns the number of shards. r may be nil.
func (r *Routing) Shards() uint32 { return uint32(len(r.Lanes())) }

// Has reports whether the snapshot contains a shard. r may be nil.
func (r *Routing) Has(shard uint32) bool { return shard != 0 && shard <= r.Shards() }

// Lanes returns the lanes of all shards, in order. r may be nil.
func (r *Routing) Lanes() []*lane.Lane {
	if r == nil {
		return nil
	}
	return r.lanes[1:]
}

// Lane returns the lane to a shard of the snapshot.
func (r *Routing) Lane(shard uint32) *lane.Lane { return r.lanes[shard] }

// SlotShard returns the shard that holds a slot.
func (r *Routing) SlotShard(slot uint16) uint32 { return uint32(r.slots[slot]) }

// SessionShard returns the shard that holds a session.
func (r *Routing) SessionShard(k command.SessionKey) uint32 {
	return r.SlotShard(router.Slot(k.Tenant, k.ClientID))
}

// SessionLane returns the lane to the shard that holds a session.
func (r *Routing) SessionLane(k command.SessionKey) *lane.Lane { return r.lanes[r.SessionShard(k)] }

// TopicShard returns the shard that a topic belongs to.
func (r *Routing) TopicShard(tenant string, topic []byte) uint32 {
	return r.SlotShard(router.SlotBytes(tenant, topic))
}

// Generation returns the generation of a shard of the snapshot.
func (r *Routing) Generation(shard uint32) uint32 { return r.ranges[shard].Generation }

// Slots returns the slots of a shard of the snapshot.
func (r *Routing) Slots(shard uint32) command.SlotRange {
	return command.SlotRange{From: r.ranges[shard].From, To: r.ranges[shard].To}
}

// Parent returns the shard from which a shard was split, or 0 if it was created at bootstrap.
func (r *Routing) Parent(shard uint32) uint32 { return r.ranges[shard].Parent }

// Inherited returns the value of a shard in a map that may be older than the shard. A missing shard takes the
// value of its nearest ancestor, whose numbering it continues.
func (r *Routing) Inherited(values map[uint32]uint64, shard uint32) uint64 {
	for ; shard != 0; shard = r.Parent(shard) {
		if v, ok := values[shard]; ok {
			return v
		}
	}
	return 0
}

// Generations returns the generations of all shards, indexed by shard.
func (r *Routing) Generations() []uint32 {
	out := make([]uint32, len(r.ranges))
	for i := range r.ranges {
		out[i] = r.ranges[i].Generation
	}
	return out
}

// Next returns the snapshot of a view with more shards, for Switch. It returns nil if the view has no new one.
func (r *Routing) Next(v *state.ControlView) *Routing {
	if r == nil || v.Shards <= r.Shards() {
		return nil
	}
	return r.gs.newRouting(v)
}

// Switch makes next the current snapshot, and forks the lane of each shard that has split. It does not block.
// Calls must not overlap, and the route table must have the routes of the new shards.
func (gs *Set) Switch(next *Routing) {
	old := gs.Routing()
	heirs := map[uint32][]lane.Destination{} // by the old shard, which comes first
	for id := uint32(1); id <= next.Shards(); id++ {
		from := old.SlotShard(next.Slots(id).From)
		heirs[from] = append(heirs[from], lane.Destination{Shard: id, Generation: next.Generation(id), Slots: next.Slots(id)})
	}
	var fresh []*lane.Lane
	for from, to := range heirs {
		if len(to) == 1 {
			next.lanes[from] = old.lanes[from]
		} else {
			fresh = slices.Concat(fresh, old.lanes[from].Fork(to...))
		}
	}
	for _, l := range fresh {
		next.lanes[l.Shard] = l
		gs.LaneMetrics.Watch(l.Shard)
	}
	gs.routing.Store(next)
	// The lanes start last, so that a caller who gets a result from them finds the new snapshot.
	for _, l := range fresh {
		gs.Go(func() { l.Run(gs.Ctx) })
	}
}
