package group

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// ControlPromotions returns the promotions that apply to the control group.
func (gs *Set) ControlPromotions() quorum.History {
	if h := gs.promotions.Load(); h != nil {
		return *h
	}
	return quorum.History{}
}

// SetControlPromotions puts promotions into effect. They must be on disk.
func (gs *Set) SetControlPromotions(h quorum.History) { gs.promotions.Store(&h) }

// controlSite returns the site of a voter of the control group. With a witness, that group counts plain majorities.
func (gs *Set) controlSite(node string) string {
	v := gs.View()
	witness := placement.Witness(v)
	if _, votes := gs.Group(0).Voters().Voter(witness); votes || placement.Up(v, witness) {
		return ""
	}
	return gs.shardSite(node)
}

func (gs *Set) shardSite(node string) string    { return setting.SiteOf(gs.View(), node) }
func (gs *Set) shardPromotions() quorum.History { return setting.Promotions(gs.View()) }

// Entrants returns the nodes that get their votes together with node: all wanted ones of a site that has no voter yet.
// It returns nil if they have to wait.
func (gs *Set) Entrants(voters quorum.Config, want []string, node string) []string {
	v, site := gs.View(), gs.shardSite(node)
	if !voters.UsesSites() || voters.In(site) > 0 || site == "" {
		return []string{node}
	}
	nodes := slices.DeleteFunc(placement.InSite(v, want, site), func(id string) bool { return !placement.Up(v, id) })
	if len(nodes) < quorum.PerSite {
		return nil
	}
	return nodes
}

// UsesSites reports whether the cluster has sites. It also looks at the replicas, because the view may be empty after a
// restart without a quorum.
func (gs *Set) UsesSites() bool {
	return setting.Sites(gs.View()) != nil || slices.ContainsFunc(gs.Replicas(), func(r *Replica) bool { return r.Group.UsesSites() })
}

// SiteAdvice returns what a message about a missing quorum should end with. It is empty without sites.
func (gs *Set) SiteAdvice() string {
	if !gs.UsesSites() {
		return ""
	}
	return "; if a site is lost, see flotilla site status"
}

// SiteCatchesUp reports whether this node's site has yet to get its votes in a shard that is placed on this node.
func (gs *Set) SiteCatchesUp() bool {
	v, site := gs.View(), gs.shardSite(gs.NodeID)
	for shard := uint32(1); shard <= v.Shards && site != ""; shard++ {
		if !slices.Contains(v.Placement[shard], gs.NodeID) {
			continue
		}
		g := gs.Group(shard)
		if g == nil {
			return true
		}
		if c := g.Voters(); c.In(site) < quorum.PerSite || c.Stretched() && c.Epoch() < setting.Promotions(v).Next() && c.Promoted(setting.Promotions(v)) != site {
			return true
		}
	}
	return false
}
