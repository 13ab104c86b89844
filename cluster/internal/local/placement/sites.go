package placement

import (
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// With the setting sites, a group has two replicas in each site, or none in a site that is away. No move crosses the
// sites. A site enters a shard with both its replicas at once (Enter), and leaves it by the other one's promotion.

// InSite returns those of the nodes that are in a site, or in neither for "".
func InSite(v *state.ControlView, nodes []string, site string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return setting.SiteOf(v, id) != site })
}

// Suspended reports whether a node's site has no place in a shard for now. The node remains a non-voter of the group,
// so that it need not copy the shard when it returns.
func Suspended(v *state.ControlView, shard uint32, id string) bool {
	site := setting.SiteOf(v, id)
	return site != "" && len(InSite(v, v.Placement[shard], site)) == 0 && !(&Placer{View: v}).Removed(id)
}

// Witness returns the node that is to be the fifth voter of the control group, or "". It prefers one that is up.
func Witness(v *state.ControlView) (witness string) {
	if setting.Sites(v) == nil {
		return ""
	}
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		rec := v.Nodes[id]
		member := rec.State != command.NodeJoining && !(&Placer{View: v}).Removed(id)
		if member && HasRole(rec.Roles, local.RoleWitness) && setting.SiteOf(v, id) == "" && (witness == "" || rec.Up && !Up(v, witness)) {
			witness = id
		}
	}
	return witness
}

// siteTarget returns how many of a group's members should be in a site. A site that is alone takes a third one,
// because two voters tolerate no failure.
func siteTarget(v *state.ControlView, members []string, site string) int {
	if len(InSite(v, members, site)) == len(members) {
		return minTolerantVoters
	}
	return quorum.PerSite
}

// trimSites drops a replica that has been replaced.
func (p *Placer) trimSites(shard uint32, counts map[string]int) (Move, bool) {
	v, cur := p.View, p.View.Placement[shard]
	for _, site := range setting.Sites(v) {
		here := InSite(v, cur, site)
		switch leaving := slices.IndexFunc(here, p.Leaving); {
		case len(here) <= siteTarget(v, cur, site):
		case leaving >= 0:
			return p.without(shard, here[leaving], "its node is leaving"), true
		default:
			return p.without(shard, p.surplus(here, counts), "the site has too many replicas"), true
		}
	}
	if outside := InSite(v, cur, ""); len(outside) > 0 && p.inBothSites(cur) {
		return p.without(shard, outside[0], "its node is in neither site"), true
	}
	return Move{}, false
}

func (p *Placer) inBothSites(nodes []string) bool {
	return !slices.ContainsFunc(setting.Sites(p.View), func(site string) bool { return len(InSite(p.View, nodes, site)) < quorum.PerSite })
}

// repairSites adds a replica in a site that has some, but too few.
func (p *Placer) repairSites(shard uint32, counts map[string]int) (Move, bool) {
	v, cur := p.View, p.View.Placement[shard]
	for _, site := range setting.Sites(v) {
		here := InSite(v, cur, site)
		if len(here) == 0 || len(slices.DeleteFunc(here, p.Leaving)) >= siteTarget(v, cur, site) {
			continue
		}
		if to := p.chooseIn(site, cur, counts); to != "" {
			return p.with(shard, to, "site "+site+" has too few replicas"), true
		}
	}
	return Move{}, false
}

// dropRemoved drops the replica of a removed node that nothing can replace. The last two replicas in a site stay
// until a replacement is ready or the removal is cancelled.
func (p *Placer) dropRemoved(shard uint32, _ map[string]int) (Move, bool) {
	cur := p.View.Placement[shard]
	spare := func(id string) bool {
		site := setting.SiteOf(p.View, id)
		return p.Removed(id) && (site == "" || p.View.Nodes[id].State == command.NodeRemoved || len(InSite(p.View, cur, site)) > quorum.PerSite)
	}
	if i := slices.IndexFunc(cur, spare); i >= 0 && slices.ContainsFunc(cur, func(id string) bool { return !p.Leaving(id) }) {
		return p.without(shard, cur[i], "its node is leaving"), true
	}
	return Move{}, false
}

// chooseIn is like choose within one site.
func (p *Placer) chooseIn(site string, taken []string, counts map[string]int) string {
	counts = maps.Clone(counts)
	maps.DeleteFunc(counts, func(id string, _ int) bool { return setting.SiteOf(p.View, id) != site })
	return p.choose(taken, nil, counts)
}

// Enter returns the two nodes with which a site enters a shard, or nil if it lacks them. It prefers holders, the
// nodes that still have a replica.
func (p *Placer) Enter(site string, holders []string, able func(id string) bool) []string {
	nodes := slices.DeleteFunc(InSite(p.View, p.hosts(p.Counts()), site), func(id string) bool { return p.Full[id] || !able(id) })
	if len(nodes) < quorum.PerSite {
		return nil
	}
	slices.SortStableFunc(nodes, func(a, b string) int { return trueFirst(slices.Contains(holders, a), slices.Contains(holders, b)) })
	return nodes[:quorum.PerSite]
}

// childInSites returns as many nodes of each site as the parent has there, or nil if a site lacks them.
func (p *Placer) childInSites(parent uint32, counts map[string]int) (nodes []string) {
	for _, site := range setting.Sites(p.View) {
		cur := p.View.Placement[parent]
		for range min(len(InSite(p.View, cur, site)), siteTarget(p.View, cur, site)) {
			next := p.chooseIn(site, nodes, counts)
			if next == "" {
				return nil
			}
			nodes = append(nodes, next)
		}
	}
	return nodes
}

// siteVoters is Voters with sites. A site that has no vote must enter every shard first. With a witness, no promotion
// takes the votes of the lost site, so they go here. The other site would otherwise depend on the witness.
func siteVoters(v *state.ControlView, voting map[string]bool) map[string]bool {
	stores, _ := eligible(v)
	witness := Witness(v)
	var sites [][]string
	for _, site := range setting.Sites(v) {
		candidates := promotable(v, InSite(v, stores, site), voting)
		votes := len(InSite(v, slices.Collect(maps.Keys(voting)), site)) > 0 && (!voting[witness] || inSomeShard(v, site))
		if votes && len(candidates) > 0 || len(candidates) >= quorum.PerSite && inEveryShard(v, site) {
			sites = append(sites, candidates)
		}
	}
	if len(sites) == 0 {
		return voting
	}
	out, each := map[string]bool{}, quorum.PerSite
	if witness != "" && (voting[witness] || Up(v, witness)) {
		out[witness] = true
	} else if len(sites) == 1 {
		each = minTolerantVoters
	}
	for _, candidates := range sites {
		for _, id := range pick(v, candidates, voting, each) {
			out[id] = true
		}
	}
	for _, id := range InSite(v, stores, "") { // a third zone keeps its votes until both sites have theirs
		if voting[id] && len(out) < 2*quorum.PerSite {
			out[id] = true
		}
	}
	return out
}

func inEveryShard(v *state.ControlView, site string) bool {
	for shard := uint32(1); shard <= v.Shards; shard++ {
		if len(InSite(v, v.Placement[shard], site)) < quorum.PerSite {
			return false
		}
	}
	return true
}

func inSomeShard(v *state.ControlView, site string) bool {
	for shard := uint32(1); shard <= v.Shards; shard++ {
		if len(InSite(v, v.Placement[shard], site)) > 0 {
			return true
		}
	}
	return false
}
