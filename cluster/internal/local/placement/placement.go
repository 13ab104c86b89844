package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Where replicas should be. Everything here is a function of the control group's view and of who counts as lost, so
// that any leader comes to the same next step, and the next one can go on where this one stopped. A move is two steps:
// add a replica elsewhere, and, once it has caught up, take the old one away.

// Move is one change of a shard's placement.
type Move struct {
	Shard    uint32
	Replicas []string // from now on
	Add      string   // what is new in it, or
	Drop     string   // what is gone
	Why      string   // for operators
}

// Placer knows what a plan needs to know.
type Placer struct {
	View *state.ControlView
	// Lost are nodes that have been down for so long that their replicas are rebuilt elsewhere.
	Lost map[string]bool
	// Prefer gets the replicas of a leaving node (node replace), unless another node is in a better zone.
	Prefer string
	// Paused stops the moves that only spread replicas over zones and nodes.
	Paused bool
	// Avoid are nodes that get a replica only if its shard would otherwise have too few. They keep what they have.
	Avoid map[string]bool
	// Full are nodes that get no replica, because their disks are full.
	Full map[string]bool
	// Skip are shards whose placement cannot change now.
	Skip map[uint32]bool
}

// Hosts says that a node may get new replicas.
func (p *Placer) Hosts(id string) bool {
	rec := p.View.Nodes[id]
	return rec != nil && rec.Up && rec.State == command.NodeReady && isStore(p.View, id) &&
		(setting.Sites(p.View) == nil || setting.SiteOf(p.View, id) != "")
}

// Leaving says that a node's replicas are to go.
func (p *Placer) Leaving(id string) bool { return p.Removed(id) || p.Lost[id] }

// Removed says that an operator has taken a node out.
func (p *Placer) Removed(id string) bool {
	rec := p.View.Nodes[id]
	return rec == nil || rec.State == command.NodeRemoving || rec.State == command.NodeRemoved
}

// Counts returns the replicas of each node that stays, weighted by their slots. A replica of the narrowest shard
// counts as 1.
func (p *Placer) Counts() map[string]int {
	n, weight := map[string]int{}, weights(p.View)
	for id := range p.View.Nodes {
		if p.Hosts(id) {
			n[id] = 0
		}
	}
	for shard, nodes := range p.View.Placement {
		for _, id := range nodes {
			if !p.Leaving(id) {
				n[id] += weight(shard)
			}
		}
	}
	return n
}

// Next returns the next step towards the target placement, or false if there is none.
func (p *Placer) Next() (Move, bool) {
	counts := p.Counts()
	shards := slices.DeleteFunc(slices.Sorted(maps.Keys(p.View.Placement)), func(shard uint32) bool { return p.Skip[shard] })
	steps := []func(uint32, map[string]int) (Move, bool){p.complete, p.repair, p.trim}
	if setting.Sites(p.View) != nil {
		steps = append(steps[:0], p.trimSites, p.repairSites, p.dropRemoved)
	}
	if !p.Paused {
		steps = append(steps, p.relocate)
	}
	for _, step := range steps {
		for _, shard := range shards {
			if m, ok := step(shard, counts); ok {
				return m, true
			}
		}
	}
	if p.Paused {
		return Move{}, false
	}
	return p.balance(shards, counts)
}

// complete finishes a move before the next one starts. Four voters in three zones do not survive the loss of
// every zone, so a shard must not keep its extra replica while other shards are copied.
func (p *Placer) complete(shard uint32, counts map[string]int) (Move, bool) {
	m, ok := p.trim(shard, counts)
	if !ok {
		m, ok = p.dropLost(shard)
	}
	up := 0
	for _, id := range m.Replicas {
		if Up(p.View, id) {
			up++
		}
	}
	return m, ok && len(m.Replicas) >= int(p.View.Replicas) && up >= majority(len(m.Replicas))
}

// dropLost ends a move that replaces one of several lost replicas. Going from an even size to an odd one lowers
// the majority by one, so it never costs what the lost node's return could have given (I26). The newest replica
// goes first, because it may have been lost before it got its vote.
func (p *Placer) dropLost(shard uint32) (Move, bool) {
	cur := p.View.Placement[shard]
	for _, id := range slices.Backward(cur) {
		if p.Lost[id] && len(cur)%2 == 0 {
			return p.without(shard, id, "its node is lost"), true
		}
	}
	return Move{}, false
}

// repair adds a replica to a shard that has too few on nodes that stay.
func (p *Placer) repair(shard uint32, counts map[string]int) (Move, bool) {
	cur := p.View.Placement[shard]
	stay := slices.DeleteFunc(slices.Clone(cur), p.Leaving)
	if len(stay) >= int(p.View.Replicas) {
		return Move{}, false
	}
	to := p.choose(cur, stay, counts)
	if to == "" {
		return Move{}, false
	}
	return p.with(shard, to, "the shard has too few replicas"), true
}

// trim takes away what is on leaving nodes, and what is more than there should be. What is on a member that is down for
// long stays until there is enough elsewhere: it may come back when another one fails, and a smaller group would not have
// it (I26).
func (p *Placer) trim(shard uint32, counts map[string]int) (Move, bool) {
	cur := p.View.Placement[shard]
	var stay, gone []string
	for _, id := range cur {
		if p.Leaving(id) {
			gone = append(gone, id)
		} else {
			stay = append(stay, id)
		}
	}
	if len(stay) < int(p.View.Replicas) {
		gone = slices.DeleteFunc(gone, func(id string) bool { return !p.Removed(id) })
	}
	switch {
	case len(gone) > 0 && len(stay) > 0:
		slices.Sort(gone)
		return p.without(shard, gone[0], "its node is leaving"), true
	case len(stay) > int(p.View.Replicas):
		return p.without(shard, p.surplus(stay, counts), "the shard has too many replicas"), true
	}
	return Move{}, false
}

func (p *Placer) without(shard uint32, id, why string) Move {
	left := slices.DeleteFunc(slices.Clone(p.View.Placement[shard]), func(have string) bool { return have == id })
	return Move{Shard: shard, Replicas: left, Drop: id, Why: why}
}

// surplus returns the replica that a shard needs least: one that is down, or else one in the most crowded
// zone. Among those it prefers a gateway-only node, and then the node with the most replicas. A drained node
// comes last.
func (p *Placer) surplus(nodes []string, counts map[string]int) string {
	v := p.View
	return slices.MinFunc(nodes, func(a, b string) int {
		return cmp.Or(
			trueFirst(!Up(v, a), !Up(v, b)),
			cmp.Compare(zoneShare(v, b, nodes), zoneShare(v, a, nodes)),
			trueFirst(!isStore(v, a), !isStore(v, b)),
			trueFirst(p.Hosts(a), p.Hosts(b)),
			cmp.Compare(counts[b], counts[a]),
			cmp.Compare(b, a),
		)
	})
}

// choose returns the node that should get a new replica of a shard, or "". It takes the zone with the fewest
// replicas of the shard, and in it the node with the fewest replicas. Nodes to avoid come last.
func (p *Placer) choose(cur, stay []string, counts map[string]int) string {
	free := slices.DeleteFunc(p.hosts(counts), func(id string) bool { return p.Full[id] || slices.Contains(cur, id) })
	if len(free) == 0 {
		return ""
	}
	return slices.MinFunc(free, func(a, b string) int {
		return cmp.Or(
			trueFirst(!p.Avoid[a], !p.Avoid[b]),
			cmp.Compare(zoneShare(p.View, a, stay), zoneShare(p.View, b, stay)),
			trueFirst(a == p.Prefer, b == p.Prefer),
		)
	})
}

// hosts returns the nodes that may get new replicas, emptiest first.
func (p *Placer) hosts(counts map[string]int) []string {
	ids := slices.DeleteFunc(slices.Collect(maps.Keys(counts)), func(id string) bool { return !p.Hosts(id) })
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(cmp.Compare(counts[a], counts[b]), cmp.Compare(a, b)) })
	return ids
}

// Plan returns all remaining steps, for --dry-run and for tests. It applies each step to a copy of the
// placement as if it had succeeded.
func (p *Placer) Plan() []Move {
	v := *p.View
	v.Placement = maps.Clone(v.Placement)
	sim := Placer{View: &v, Lost: p.Lost, Prefer: p.Prefer, Avoid: p.Avoid, Full: p.Full}
	var moves []Move
	for range 4 * len(v.Placement) * (len(v.Nodes) + 1) {
		m, ok := sim.Next()
		if !ok {
			break
		}
		moves = append(moves, m)
		v.Placement[m.Shard] = m.Replicas
	}
	return moves
}
