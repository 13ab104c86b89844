package placement

import (
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// weights returns the weight of one replica of each shard. A split halves a shard's slots, so the weight halves
// with each generation, and the narrowest shard weighs 1. The pending group is empty and weighs nothing.
func weights(v *state.ControlView) func(shard uint32) int {
	deepest := uint32(0)
	for _, l := range v.Lineages {
		deepest = max(deepest, l.Generation)
	}
	return func(shard uint32) int {
		if v.Shards > 0 && shard > v.Shards {
			return 0
		}
		return 1 << (deepest - v.Generation(shard))
	}
}

// Child returns the nodes for the new shard when parent is split: those of the pending group if there is one,
// or else the emptiest stores in as many zones as possible.
func (p *Placer) Child(parent uint32) []string {
	if id := p.View.Pending(); id != 0 {
		return p.View.Placement[id]
	}
	s := p.View.NextSplit(parent)
	counts := (&Placer{View: p.View.AfterSplit(&s), Lost: p.Lost}).Counts()
	if setting.Sites(p.View) != nil {
		return p.childInSites(parent, counts)
	}
	var nodes []string
	for len(nodes) < int(p.View.Replicas) {
		next := p.choose(nodes, nodes, counts)
		if next == "" {
			break
		}
		nodes = append(nodes, next)
	}
	return nodes
}

// Stranded returns the pending group if most of its nodes are down, or 0. Its members cannot change then. It
// holds nothing that a client needs, so nothing may wait for it.
func Stranded(v *state.ControlView) uint32 {
	nodes := v.Placement[v.Pending()]
	up := slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return !Up(v, id) })
	if len(up) >= majority(len(nodes)) {
		return 0
	}
	return v.Pending()
}

// Without returns a view whose placement lacks a group. For group 0 it returns v.
func Without(v *state.ControlView, group uint32) *state.ControlView {
	if group == 0 {
		return v
	}
	less := *v
	less.Placement = maps.Clone(v.Placement)
	delete(less.Placement, group)
	return &less
}
