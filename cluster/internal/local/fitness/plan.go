package fitness

import (
	"cmp"
	"maps"
	"slices"
)

// plan assigns verdicts one by one, and skips each that the cluster cannot afford beside the earlier ones.
type plan struct {
	*Cluster
	verdicts map[string]Verdict
	// blamed has the worst episode that justifies each verdict. A node that is only waiting to return has none.
	blamed   map[string]*episode
	badLinks map[string]int
	// yielding has the zone that gets the verdicts for a route, or "" if neither does.
	yielding map[route]string
	// severed has the broken links between the two sites.
	severed map[[2]string]bool
}

// newPlan ends the holds of recovered nodes early if that makes a remedy for an outage affordable.
func newPlan(c *Cluster, episodes []episode) *plan {
	p := planKeeping(c, episodes, func(string) bool { return true })
	if left := p.outages(episodes); left > 0 {
		if q := planKeeping(c, episodes, func(id string) bool { return p.blamed[id] != nil }); q.outages(episodes) < left {
			return q
		}
	}
	return p
}

// outages counts the broken links and unusable disks without a verdict. It leaves out slowness, which may follow
// the clients from node to node.
func (p *plan) outages(episodes []episode) (count int) {
	for _, e := range episodes {
		if e.Cause.isOutage() && e.confirmed() && e.remedy != Fit &&
			max(p.verdicts[e.Node].Level, p.verdicts[e.Peer].Level) < NotReady {
			count++
		}
	}
	return count
}

func planKeeping(c *Cluster, episodes []episode, keep func(node string) bool) *plan {
	p := &plan{
		Cluster: c, verdicts: map[string]Verdict{}, blamed: map[string]*episode{}, badLinks: map[string]int{},
		yielding: map[route]string{}, severed: map[[2]string]bool{},
	}
	var nodes, links, gatewayLinks, minor []*episode
	counted := map[[2]string]bool{}
	for i := range episodes {
		e := &episodes[i]
		if link := [2]string{e.Node, e.Peer}; e.Peer != "" && e.newcomer == "" && !counted[link] {
			counted[link] = true
			p.badLinks[e.Node]++
			p.badLinks[e.Peer]++
		}
		switch {
		case !e.confirmed() || e.remedy == Fit:
		case e.remedy == FollowerOnly:
			minor = append(minor, e)
		case e.Peer == "":
			nodes = append(nodes, e)
		case c.votes(e.Node) || c.votes(e.Peer):
			links = append(links, e)
		default:
			gatewayLinks = append(gatewayLinks, e)
		}
	}
	p.chooseSides(episodes)
	p.keepVerdicts(keep)
	p.remedy(nodes)
	p.remedy(links)
	// If a firewall separates all gateways, taking some of them out of service repairs nothing.
	if verdicts, blamed := maps.Clone(p.verdicts), maps.Clone(p.blamed); !p.remedy(gatewayLinks) {
		p.verdicts, p.blamed = verdicts, blamed
	}
	p.remedy(minor)
	return p
}

// keepVerdicts begins with the verdicts that are in force, so that a remedy does not move between nodes.
func (p *plan) keepVerdicts(keep func(node string) bool) {
	for _, id := range slices.Sorted(maps.Keys(p.Reports)) {
		if v := p.Reports[id].Verdict; v.Level >= NotReady && keep(id) && p.affords(id, v, false) {
			p.verdicts[id] = v
		}
	}
}

// remedy reports whether it has found a verdict for each of the episodes.
func (p *plan) remedy(episodes []*episode) (all bool) {
	all = true
	for _, e := range episodes {
		v, ends := e.verdict(p.LostAfter), p.ends(e)
		i := slices.IndexFunc(ends, func(id string) bool {
			return p.verdicts[id].Level >= NotReady || p.affords(id, v, p.yieldsToVoter(e, id))
		})
		if i < 0 {
			all = false
			continue
		}
		id := ends[i]
		if now := p.verdicts[id]; v.Level > now.Level || v.Level == now.Level && p.blamed[id] == nil {
			p.verdicts[id] = v
		}
		if worst := p.blamed[id]; worst == nil || e.remedy > worst.remedy {
			p.blamed[id] = e
		}
	}
	return all
}

// ends returns the nodes that a verdict for the episode could name, the best choice first.
func (p *plan) ends(e *episode) []string {
	if e.Peer == "" {
		return []string{e.Node}
	}
	if e.Node == p.Witness || e.Peer == p.Witness { // it has nothing to lose, and keeps its vote
		return []string{p.Witness}
	}
	if zone, ok := p.yielding[p.routeOf(e)]; ok {
		return slices.DeleteFunc([]string{e.Node, e.Peer}, func(id string) bool { return p.Zones[id] != zone })
	}
	if e.newcomer != "" {
		member := e.otherEnd(e.newcomer)
		switch fault := p.blamed[member]; {
		case fault != nil && fault.remedy == OutOfService:
			return []string{member}
		case p.Gateways[member]:
			return []string{e.newcomer}
		}
		return []string{e.newcomer, member} // the member has no clients to lose
	}
	a, b := p.Reports[e.Node], p.Reports[e.Peer]
	if cmp.Or(
		spare(p.yieldsToVoter(e, b.Node), p.yieldsToVoter(e, a.Node)),
		cmp.Compare(p.verdicts[a.Node].Level, p.verdicts[b.Node].Level),
		cmp.Compare(p.badLinks[a.Node], p.badLinks[b.Node]),
		spare(a.LeadsControl, b.LeadsControl), // the other end loses its lease anyway
		spare(a.Available, b.Available),
		spare(p.votes(a.Node), p.votes(b.Node)),
	) > 0 {
		return []string{e.Node, e.Peer}
	}
	return []string{e.Peer, e.Node}
}

func (e *episode) otherEnd(node string) string {
	if node == e.Node {
		return e.Peer
	}
	return e.Node
}

// yieldsToVoter reports whether a node has a broken link to a voter, and much less to lose: it is the newcomer, or
// it has neither votes nor clients while the voter has clients.
func (p *plan) yieldsToVoter(e *episode, node string) bool {
	other := e.otherEnd(node)
	return e.Cause == LinkDown && p.votes(other) &&
		(node == e.newcomer || !p.votes(node) && p.Reports[node].NoClients && !p.Reports[other].NoClients)
}

// spare compares two nodes so that the one with a property is the worse choice.
func spare(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// affords reports whether each group of a node keeps a possible leader, and half of the gateways stay ready.
// If the node has an outage, and is a voter or yields to one, one ready gateway is enough, because clients fail
// without the remedy.
func (p *plan) affords(node string, v Verdict, yields bool) bool {
	if v.Cause == LinkSlow && !p.othersSuffice(node, func(*Report) bool { return true }) {
		return false // commits wait for this node wherever the leaders are
	}
	for _, voters := range p.Groups {
		if slices.Contains(voters, node) && !slices.ContainsFunc(voters, func(id string) bool { return id != node && p.canLead(id, voters) }) {
			return false
		}
	}
	if v.Level < NotReady || !p.Gateways[node] || !p.Reports[node].Available {
		return true
	}
	running, ready := 0, 0
	for id, r := range p.Reports {
		if p.Gateways[id] && r.Available {
			running++
			if id != node && p.verdicts[id].Level < NotReady {
				ready++
			}
		}
	}
	return 2*ready >= running || ready > 0 && v.Cause.isOutage() && (yields || p.votes(node) || p.inYieldingZone(node))
}

func (p *plan) canLead(node string, voters []string) bool {
	r := p.Reports[node]
	return r != nil && r.Available && p.verdicts[node].Level == Fit && node != p.Witness &&
		(p.majority(voters, func(o *Report) bool { return p.reaches(r, o) }) || p.leadsIfPromoted(r, voters))
}
