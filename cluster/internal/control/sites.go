package control

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// This file has the reconciler's steps in a cluster with two sites. promote.go has the promotion itself.

// followSites takes a step that the sites demand of the control group, and reports whether one was due.
func (r *reconciler) followSites(ctx context.Context, g *raftfsm.Group, v *state.ControlView) bool {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	// The shards come first, because the demotions erase the only sign that they are due.
	voters, history := g.Voters(), r.c.groups.ControlPromotions()
	if name := voters.Promoted(history); name != "" && r.promoted != voters.Epoch()+1 {
		if !r.step("promoting a site", "", r.c.commitPromotion(ctx, r.l, name, setting.Promotions(v).Next())) {
			return true
		}
		r.promoted = voters.Epoch() + 1
	}
	due, err := g.FollowSites(ctx, history)
	return r.step("following the sites", "", err) && due
}

// addControlVoter gives a node a vote in the control group. A site gets its first votes only when it votes in every shard,
// unless the witness is the only voter, as it can be after a recovery.
func (r *reconciler) addControlVoter(ctx context.Context, g *raftfsm.Group, v *state.ControlView, voting map[string]bool, id string) error {
	nodes := r.c.groups.Entrants(g.Voters(), slices.Sorted(maps.Keys(placement.Voters(v, voting))), id)
	name := setting.SiteOf(v, id)
	first := name != "" && len(placement.InSite(v, slices.Collect(maps.Keys(voting)), name)) == 0 &&
		(len(voting) > 1 || !voting[placement.Witness(v)])
	for shard := uint32(1); shard <= v.Shards && first; shard++ {
		if info, err := r.c.groups.Info(ctx, shard); err != nil || !info.Voters.Protected(setting.Promotions(v)) {
			return err
		}
	}
	return g.AddVoters(ctx, nodes...)
}

// enterSites places two replicas in each site that has no voter in a shard. Nodes that still have their replicas
// return to all shards at once, and new copies are made one shard at a time. It reports whether it has changed anything.
func (r *reconciler) enterSites(ctx context.Context, p *placement.Placer) (changed bool) {
	v := p.View
	able := func(id string) bool { return (id == r.c.NodeID || r.isSteady(id)) && r.c.Fitness().Fit(id) }
	var members map[uint32][]group.Member
	for _, shard := range slices.Sorted(maps.Keys(v.Placement)) {
		for _, name := range setting.Sites(v) {
			placed := placement.InSite(v, v.Placement[shard], name)
			if len(placed) >= quorum.PerSite || len(placed) == 0 && p.Enter(name, nil, able) == nil {
				continue
			}
			if members == nil {
				members = r.c.survey(ctx, v)
			}
			m, copies := entry(p, shard, name, members[shard], able)
			if m.Replicas != nil && (!copies || !changed && !copying(v, members)) && r.place(ctx, v, m) {
				changed = true
				break
			}
		}
	}
	return changed
}

// entry returns the move with which a site enters a shard, or leaves it if only one of its nodes is able to enter.
// The move is empty if the site has a voter, or the members are unknown. copies is set if a node lacks the replica.
func entry(p *placement.Placer, shard uint32, name string, members []group.Member, able func(string) bool) (m placement.Move, copies bool) {
	inSite := func(id string) bool { return setting.SiteOf(p.View, id) == name }
	if len(members) == 0 || slices.ContainsFunc(members, func(m group.Member) bool { return m.Voter && inSite(m.ID) }) {
		return m, false
	}
	var holders []string
	for _, member := range members {
		holders = append(holders, member.ID)
	}
	nodes := p.Enter(name, holders, able)
	m = placement.Move{Shard: shard, Why: "site " + name + " joins the shard"}
	if nodes == nil {
		m.Why = "site " + name + " has too few nodes to join the shard"
	}
	m.Replicas = append(slices.DeleteFunc(slices.Clone(p.View.Placement[shard]), inSite), nodes...)
	return m, slices.ContainsFunc(nodes, func(id string) bool { return !slices.Contains(holders, id) })
}

// copying reports whether a site is still entering some shard.
func copying(v *state.ControlView, members map[uint32][]group.Member) bool {
	for shard, m := range members {
		if len(progressOf(v, shard, m).unfinished) >= quorum.PerSite {
			return true
		}
	}
	return false
}

// rescuePending takes the lost site out of the placement of a split's pending group, if a promotion has given that
// group a leader.
func (r *reconciler) rescuePending(ctx context.Context, v *state.ControlView) {
	pending := placement.Stranded(v)
	if pending == 0 || setting.Sites(v) == nil {
		return
	}
	if info, err := r.c.groups.Info(ctx, pending); err == nil && info.Voters.UsesSites() && !info.Voters.Stretched() {
		if stay := placement.InSite(v, v.Placement[pending], info.Voters[0].Site); len(stay) > 0 && len(stay) < len(v.Placement[pending]) {
			r.place(ctx, v, placement.Move{Shard: pending, Replicas: stay, Why: "a site was promoted"})
		}
	}
}
