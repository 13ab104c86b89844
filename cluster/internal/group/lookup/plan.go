package lookup

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Plan says where the routes belong according to one view of the control group. The holders of a route key are
// the nodes with a replica of the shard that owns the key's slot.
//
// A Plan is only advice. Nodes may have different views, and each decides by the dumps that it has received
// whether it can match a topic.
type Plan struct {
	View *state.ControlView

	self    string
	levels  map[string]int // by tenant id; nil if no tenant has partitioned routes
	holders [][]string     // by shard: the replicas that are up, in the order in which self asks them
	others  []string       // self, and all nodes with a replica that are up
}

// NewPlan returns the plan of a view for the node self.
func NewPlan(v *state.ControlView, self string) *Plan {
	p := &Plan{View: v, self: self, levels: levelsOf(v), holders: make([][]string, v.Shards+1), others: []string{self}}
	spread := int(router.Slot("", self))
	for shard := uint32(1); shard <= v.Shards; shard++ {
		up := slices.DeleteFunc(slices.Clone(v.Placement[shard]), func(id string) bool { return v.Nodes[id] == nil || !v.Nodes[id].Up })
		if len(up) == 0 {
			continue
		}
		first := slices.Index(up, self)
		if first < 0 {
			first = (spread + int(shard)) % len(up)
		}
		p.holders[shard] = slices.Concat(up[first:], up[:first])
		for _, id := range up {
			if !slices.Contains(p.others, id) {
				p.others = append(p.others, id)
			}
		}
	}
	return p
}

func levelsOf(v *state.ControlView) (levels map[string]int) {
	if !v.Roster.HasTenants() {
		return nil
	}
	for _, t := range v.Roster.Tenants() {
		if t.RouteKeyLevels == 0 {
			continue
		}
		if levels == nil {
			levels = map[string]int{}
		}
		levels[t.ID] = int(t.RouteKeyLevels)
	}
	return levels
}

// Scopes returns the routes that each node should hold, or nil if all nodes hold all routes.
func Scopes(v *state.ControlView) map[string]*route.Scope {
	levels := levelsOf(v)
	if levels == nil {
		return nil
	}
	scopes := make(map[string]*route.Scope, len(v.Nodes))
	for id := range v.Nodes {
		scopes[id] = &route.Scope{Levels: levels}
	}
	hold := func(slot uint16, shard uint32) {
		for _, id := range v.Placement[shard] {
			if s := scopes[id]; s != nil {
				s.Slots.Add(slot)
			}
		}
	}
	for slot, shard := range v.Slots {
		hold(uint16(slot), shard)
	}
	if s := v.Split; s != nil && s.Phase != command.SplitAborted { // both halves hold the slots that move
		for slot := s.Boundary; slot < s.To; slot++ {
			hold(slot, s.Parent)
			hold(slot, s.Child)
		}
	}
	return scopes
}

// Key returns the route key of a topic or a filter, if it has one, and the shard whose replicas hold it.
func (p *Plan) Key(tenant, name string) (key string, shard uint32, ok bool) {
	if key, ok = route.Key(name, p.levels[tenant]); !ok {
		return "", 0, false
	}
	return key, p.View.Shard(router.Slot(tenant, key)), true
}

// candidates returns the nodes that should be able to match a topic, and those that still may be: after a
// change of placement, the previous holders keep the routes for route.Linger.
func (p *Plan) candidates(tenant, topic string) (holders, others []string) {
	if _, shard, ok := p.Key(tenant, topic); ok {
		return p.holders[shard], p.others
	}
	return p.others[:1], p.others // this node is about to receive the routes
}
