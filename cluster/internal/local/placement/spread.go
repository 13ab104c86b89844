package placement

import "slices"

// The moves in this file are optional: they improve a shard that already has all its replicas. Each one only
// adds a replica, and trim then drops the surplus. A move starts only if the replica that trim will drop makes
// the placement strictly better, by these measures in this order: fewer replicas that share a zone, fewer
// replicas on gateway-only nodes, more even counts. So the moves always end.

// movable reports whether an optional move may start. The replicas of a node that is down stay where they are.
func (p *Placer) movable(cur []string) bool {
	return len(cur) == int(p.View.Replicas) && p.inBothSites(cur) &&
		!slices.ContainsFunc(cur, func(id string) bool { return !Up(p.View, id) || p.Leaving(id) })
}

// welcomes reports whether a host may be the target of an optional move.
func (p *Placer) welcomes(id string) bool { return !p.Avoid[id] && !p.Full[id] }

// displaced returns the replica that trim will drop after to was added. gain is positive if the shard is then
// spread better over zones, and 0 if it is spread as before.
func (p *Placer) displaced(cur []string, to string, weight int, counts map[string]int) (from string, gain int) {
	both := append(slices.Clone(cur), to)
	counts[to] += weight
	from = p.surplus(both, counts)
	counts[to] -= weight
	return from, zoneShare(p.View, from, both) - zoneShare(p.View, to, both)
}

// relocate moves a replica out of a zone that has too many of the shard's replicas, or off a node that is no
// longer a store.
func (p *Placer) relocate(shard uint32, counts map[string]int) (Move, bool) {
	cur := p.View.Placement[shard]
	misplaced := func(id string) bool { return zoneShare(p.View, id, cur) > 1 || !isStore(p.View, id) }
	if !p.movable(cur) || !slices.ContainsFunc(cur, misplaced) {
		return Move{}, false
	}
	for _, to := range p.hosts(counts) {
		if !p.welcomes(to) || slices.Contains(cur, to) {
			continue
		}
		switch from, gain := p.displaced(cur, to, weights(p.View)(shard), counts); {
		case gain > 0:
			return p.with(shard, to, "to spread replicas across zones"), true
		case !isStore(p.View, from):
			return p.with(shard, to, "to replace a replica on a gateway-only node"), true
		}
	}
	return Move{}, false
}

// balance moves a replica to the emptiest node that can take one from a node that is fuller by more than the
// replica's weight. It tries all nodes, because the zones may rule out every move to the emptiest one.
func (p *Placer) balance(shards []uint32, counts map[string]int) (Move, bool) {
	hosts, weight := p.hosts(counts), weights(p.View)
	for _, to := range hosts {
		if !p.welcomes(to) {
			continue
		}
		best, most := uint32(0), counts[to]+1
		if counts[hosts[len(hosts)-1]] <= most {
			break
		}
		for _, shard := range shards {
			cur, w := p.View.Placement[shard], weight(shard)
			fuller := func(id string) bool { return counts[id] > max(most, counts[to]+w) }
			if w == 0 || slices.Contains(cur, to) || !slices.ContainsFunc(cur, fuller) || !p.movable(cur) {
				continue
			}
			if from, _ := p.displaced(cur, to, w, counts); p.Hosts(from) && fuller(from) {
				best, most = shard, counts[from]
			}
		}
		if best != 0 {
			return p.with(best, to, "to spread replicas evenly"), true
		}
	}
	return Move{}, false
}

func (p *Placer) with(shard uint32, id, why string) Move {
	return Move{Shard: shard, Replicas: append(slices.Clone(p.View.Placement[shard]), id), Add: id, Why: why}
}
