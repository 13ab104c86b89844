package fitness

import (
	"cmp"
	"maps"
	"slices"
)

// maxLeaderSteps bounds the search for connected leaders, which is exponential in the worst case.
const maxLeaderSteps = 4096

// leaderPlan chooses nodes that all reach each other, and that can lead every group between them.
type leaderPlan struct {
	cut    map[string][]string // the far ends of each node's broken links
	chosen map[string]bool
	steps  int
}

// planLeaders returns nil if every group has a possible leader without a broken link, or if there is no solution.
func planLeaders(c *Cluster, symptoms []Symptom) *leaderPlan {
	p := &leaderPlan{cut: map[string][]string{}, chosen: map[string]bool{}}
	for _, s := range symptoms {
		if s.Cause == LinkDown {
			p.cut[s.Node], p.cut[s.Peer] = append(p.cut[s.Node], s.Peer), append(p.cut[s.Peer], s.Node)
		}
	}
	if len(p.cut) == 0 {
		return nil
	}
	nodes := slices.SortedFunc(maps.Keys(c.Reports), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(p.cut[a]), len(p.cut[b])), cmp.Compare(a, b))
	})
	var groups [][]string
	for _, voters := range c.Groups {
		able := slices.DeleteFunc(slices.Clone(nodes), func(id string) bool {
			return !slices.Contains(voters, id) || !c.Reports[id].Available ||
				!c.majority(voters, func(o *Report) bool { return p.linked(id, o.Node) })
		})
		if len(able) > 0 && len(p.cut[able[0]]) > 0 {
			groups = append(groups, able)
		}
	}
	slices.SortFunc(groups, slices.Compare) // every node must find the same solution
	if len(groups) == 0 || !p.cover(groups) {
		return nil
	}
	for _, id := range nodes {
		p.chosen[id] = !p.anyChosen(p.cut[id])
	}
	return p
}

func (p *leaderPlan) linked(a, b string) bool { return !slices.Contains(p.cut[a], b) }

func (p *leaderPlan) anyChosen(nodes []string) bool {
	return slices.ContainsFunc(nodes, func(id string) bool { return p.chosen[id] })
}

// cover chooses a node of each list.
func (p *leaderPlan) cover(groups [][]string) bool {
	for len(groups) > 0 && p.anyChosen(groups[0]) {
		groups = groups[1:]
	}
	if len(groups) == 0 {
		return true
	}
	for _, id := range groups[0] {
		if p.steps++; p.steps > maxLeaderSteps || p.anyChosen(p.cut[id]) {
			continue
		}
		if p.chosen[id] = true; p.cover(groups[1:]) {
			return true
		}
		p.chosen[id] = false
	}
	return false
}

// MustFollow reports whether a node must lead no group although it has no verdict, because it cannot reach a node
// that has to lead.
func (r *Result) MustFollow(node string) bool {
	return r.leaders != nil && r.leaders.anyChosen(r.leaders.cut[node])
}

// NextLeader reports whether this node, which must follow, should transfer a group to one of its other voters. If it
// reaches none that may lead, the leadership passes through a voter that does.
func (r *Result) NextLeader(node string, voters []string) bool {
	p := r.leaders
	leadsNear := func(from string) func(string) bool {
		return func(id string) bool { return p.chosen[id] && r.Reports[id].Available && p.linked(from, id) }
	}
	switch {
	case p == nil || !p.linked(r.self, node):
		return false
	case slices.ContainsFunc(voters, leadsNear(r.self)):
		return leadsNear(r.self)(node)
	}
	return r.MustFollow(node) && slices.ContainsFunc(voters, leadsNear(node))
}
