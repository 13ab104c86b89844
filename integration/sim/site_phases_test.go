package sim

import (
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// sitePhase is a short state of a cluster with two sites, at which TestSiteSeeds aims a fault.
type sitePhase struct {
	name string
	// shown reports whether a node is in the phase. Without it, the phase is a step that a split logs, or one that lasts.
	shown phaseTest
	// manual is set if the phase occurs only without a witness.
	manual bool
}

type phaseTest func(r *siteRun, n *cluster.Node) bool

// groupTest gets the latest and the committed voters of a replica.
type groupTest func(latest, committed quorum.Config, g *raftfsm.Group) bool

// lossPhases are those in which a protected cluster loses a site. The first word names the operation.
func lossPhases() []sitePhase {
	phases := []sitePhase{
		{name: "idle"},
		{name: "move copies", shown: inShard(func(c, _ quorum.Config, g *raftfsm.Group) bool { return len(g.Members()) > len(c) })},
		{name: "move appends 3+2", shown: inShard(voterCounts(5, 4))},
		{name: "move has 3+2", shown: inShard(voterCounts(5, 5))},
		{name: "move leaves 3+2", shown: inShard(voterCounts(4, 5))},
		{name: "move adds a control voter", shown: inControl(func(c, old quorum.Config, _ *raftfsm.Group) bool { return len(c) > len(old) })},
		{name: "move drops a control voter", shown: inControl(func(c, old quorum.Config, _ *raftfsm.Group) bool { return len(c) < len(old) })},
		{name: "split child has some sites", shown: inShard(func(c, _ quorum.Config, _ *raftfsm.Group) bool {
			return c.In("") > 0 && c.In("") < len(c)
		})},
		{name: "split child gets its last site", shown: inShard(func(c, old quorum.Config, _ *raftfsm.Group) bool {
			return c.UsesSites() && !old.UsesSites()
		})},
	}
	for _, step := range []string{"planned", "begun", "copied", "loaded", "followed", "frozen", "verified", "committed", "cut"} {
		phases = append(phases, sitePhase{name: "split " + step})
	}
	return phases
}

// promotionPhases are the steps of the first promotion.
func promotionPhases() []sitePhase {
	return []sitePhase{
		{name: "promotion is stored", manual: true, shown: knowsPromotion},
		{name: "promotion elects in control", manual: true, shown: func(r *siteRun, n *cluster.Node) bool {
			return knowsPromotion(r, n) && n.Groups.Group(0).IsLeader()
		}},
		{name: "promotion is committed", shown: shardsPromoted},
		{name: "promotion has 2+1 in control", manual: true, shown: inControl(loneVoter)},
		{name: "promotion has 2+1 in a shard", shown: inShard(loneVoter)},
		{name: "promotion has 2+0 in a shard", shown: inShard(func(c, _ quorum.Config, _ *raftfsm.Group) bool {
			return c.UsesSites() && !c.Stretched()
		})},
	}
}

// returnPhases are the steps of the old site's return. The last one is its end.
func returnPhases() []sitePhase {
	back := func(c, _ quorum.Config, _ *raftfsm.Group) bool { return c.Stretched() && c.Balanced() && c.Epoch() > 0 }
	entering := func(c, old quorum.Config, g *raftfsm.Group) bool { return loneVoter(c, old, g) && c.Epoch() > 0 }
	return []sitePhase{
		{name: "return makes contact", shown: func(r *siteRun, n *cluster.Node) bool { return n.Cfg.Zone == r.lost && knowsPromotion(r, n) }},
		{name: "return is placed", shown: func(r *siteRun, n *cluster.Node) bool {
			v := n.Groups.View()
			return shardsPromoted(r, n) && len(clustertest.InSite(v, v.Placement[1], r.lost)) > 0
		}},
		{name: "return has 2+1 in a shard", shown: inShard(entering)},
		{name: "return has 2+2 in a shard", shown: inShard(back)},
		{name: "return lacks only control", manual: true, shown: func(r *siteRun, n *cluster.Node) bool {
			away := func(_, c quorum.Config, g *raftfsm.Group) bool { return !back(c, c, g) }
			return inControl(away)(r, n) && r.shows(inShard(back)) && !r.shows(inShard(away))
		}},
		{name: "return has 2+1 in control", manual: true, shown: inControl(entering)},
		{name: "return has 2+2 in control", manual: true, shown: inControl(back)},
		{name: "return is complete"},
	}
}

func shardsPromoted(_ *siteRun, n *cluster.Node) bool {
	return clustertest.Promotions(n.Groups.View()).Next() > 0
}

func knowsPromotion(r *siteRun, n *cluster.Node) bool {
	return n.Groups.ControlPromotions().Next() > 0 || shardsPromoted(r, n)
}

func voterCounts(latest, committed int) groupTest {
	return func(c, old quorum.Config, _ *raftfsm.Group) bool { return len(c) == latest && len(old) == committed }
}

func loneVoter(c, _ quorum.Config, _ *raftfsm.Group) bool { return c.Stretched() && !c.Balanced() }

func (test groupTest) holds(g *raftfsm.Group) bool {
	return g != nil && g.IsLeader() && test(g.Candidacy().Config, g.Voters(), g)
}

// inControl and inShard look at leaders only, because a follower passes through old configurations as it catches up.
func inControl(test groupTest) phaseTest {
	return func(_ *siteRun, n *cluster.Node) bool { return test.holds(n.Groups.Group(0)) }
}

func inShard(test groupTest) phaseTest {
	return func(_ *siteRun, n *cluster.Node) bool {
		for _, replica := range n.Groups.Replicas() {
			if test.holds(replica.Group) {
				return true
			}
		}
		return false
	}
}

// shows reports whether any running node passes a test.
func (r *siteRun) shows(test phaseTest) bool {
	return slices.ContainsFunc(r.runningNodes(), func(n *cluster.Node) bool { return test(r, n) })
}

// reach waits for a phase, and reports whether it came before stop was closed.
func (r *siteRun) reach(p sitePhase, every time.Duration, stop <-chan struct{}) bool {
	for !r.shows(p.shown) {
		if time.Sleep(every); isClosed(stop) {
			r.t.Logf("missed: %s", p.name)
			return false
		}
	}
	r.hit(p.name)
	return true
}

// draw returns one of the phases that the layout has.
func (r *siteRun) draw(phases []sitePhase) sitePhase {
	phases = slices.DeleteFunc(phases, func(p sitePhase) bool { return p.manual && r.hasWitness() })
	return phases[r.dice.IntN(len(phases))]
}
