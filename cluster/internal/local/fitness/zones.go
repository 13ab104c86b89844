package fitness

import (
	"cmp"
	"maps"
	"slices"
)

// route names the links between two zones that have one kind of fault.
type route struct {
	cause Cause
	a, b  string
}

func (c *Cluster) routeOf(e *episode) route {
	a, b := c.Zones[e.Node], c.Zones[e.Peer]
	return route{e.Cause, min(a, b), max(a, b)}
}

func (c *Cluster) joinsSites(r route) bool {
	return r.a != r.b && slices.Contains(c.Sites, r.a) && slices.Contains(c.Sites, r.b)
}

// side is one end of a route.
type side struct {
	nodes                   []string
	affordable              bool
	unfit, newcomers        int
	badLinks                int
	preferred, leadsControl bool
}

// chooseSides finds the routes whose faults no single node explains, and decides which zone yields.
func (p *plan) chooseSides(episodes []episode) {
	links := map[route][]*episode{}
	for i := range episodes {
		e := &episodes[i]
		if r := p.routeOf(e); r.a != "" && r.a != r.b && p.Stores[e.Node] && p.Stores[e.Peer] {
			links[r] = append(links[r], e)
			if p.joinsSites(r) && e.Cause == LinkDown && e.confirmed() {
				p.severed[[2]string{e.Node, e.Peer}] = true
			}
		}
	}
	for r, faults := range links {
		a, b := p.side(r.a, faults), p.side(r.b, faults)
		switch {
		case len(a.nodes) < 2 || len(b.nodes) < 2:
		case p.joinsSites(r) && r.cause == LinkSlow: // every commit crosses it, wherever the clients are
			p.yielding[r] = ""
		case !a.affordable && !b.affordable:
		case a.newcomers+b.newcomers == len(faults) && !p.joinsSites(r): // newcomers must not evict members
		case a.yieldsTo(b):
			p.yielding[r] = r.a
		default:
			p.yielding[r] = r.b
		}
	}
}

func (p *plan) side(zone string, faults []*episode) *side {
	s := &side{affordable: true, preferred: slices.Contains(p.LeaderZones, zone)}
	nodes := map[string]bool{}
	for _, e := range faults {
		id := e.Node
		if p.Zones[id] != zone {
			id = e.Peer
		}
		if nodes[id] = true; id == e.newcomer {
			s.newcomers++
		}
	}
	s.nodes = slices.Sorted(maps.Keys(nodes))
	trial := plan{Cluster: p.Cluster, verdicts: map[string]Verdict{}, severed: p.severed}
	for _, id := range s.nodes {
		r, v := p.Reports[id], Verdict{Level: NotReady, Cause: faults[0].Cause}
		s.affordable = s.affordable && trial.affords(id, v, true)
		trial.verdicts[id] = v
		s.badLinks += p.badLinks[id]
		s.leadsControl = s.leadsControl || r.LeadsControl
		if r.Verdict.Level >= NotReady {
			s.unfit++
		}
	}
	return s
}

func (s *side) yieldsTo(o *side) bool {
	return cmp.Or(
		spare(o.affordable, s.affordable),
		cmp.Compare(s.unfit, o.unfit),
		cmp.Compare(s.newcomers, o.newcomers),
		cmp.Compare(s.badLinks, o.badLinks),
		spare(s.preferred, o.preferred),
		spare(s.leadsControl, o.leadsControl),
		cmp.Compare(len(o.nodes), len(s.nodes)),
	) > 0
}

// reaches reports whether a link works. Between two sites, a link that flaps counts as broken in its good phases too.
func (p *plan) reaches(a, b *Report) bool {
	return !linkDown(a, b) && !p.severed[[2]string{min(a.Node, b.Node), max(a.Node, b.Node)}]
}

// leadsIfPromoted reports whether the cluster could promote a node's site, after which the node could lead the voters.
func (p *plan) leadsIfPromoted(r *Report, voters []string) bool {
	if w := p.Reports[p.Witness]; w == nil || !p.votes(w.Node) || linkDown(r, w) {
		return false
	}
	own := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return p.Zones[id] != p.Zones[r.Node] })
	return len(own) > 1 && !slices.ContainsFunc(own, func(id string) bool {
		o := p.Reports[id]
		return o == nil || o.CatchingUp || linkDown(r, o)
	})
}

// inYieldingZone reports whether a node is on the side of a broken route that goes out of service.
func (p *plan) inYieldingZone(node string) bool {
	for r, zone := range p.yielding {
		if r.cause == LinkDown && zone == p.Zones[node] {
			return true
		}
	}
	return false
}

// otherSiteSuffices reports whether there is a witness, and each group has at least two voters outside a node's site,
// all of them good.
func (c *Cluster) otherSiteSuffices(node string, good func(*Report) bool) bool {
	for _, voters := range c.Groups {
		others := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return c.Zones[id] == c.Zones[node] })
		if len(others) < 2 || slices.ContainsFunc(others, func(id string) bool { return c.Reports[id] == nil || !good(c.Reports[id]) }) {
			return false
		}
	}
	return c.votes(c.Witness)
}
