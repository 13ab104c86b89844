package raftfsm_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// TestRaftSafetyWithSites adds moves, cuts between the sites, promotions that each node learns of at another time,
// and returns. Every third seed also turns the sites off and on. The others require that a protected group fails over.
func TestRaftSafetyWithSites(t *testing.T) {
	forSeeds(t, func(t *testing.T, seed uint64) {
		s := &sitesRun{toggles: seed%3 == 0}
		s.safetyRun = newSafetyRun(t, seed, siteNodes, 4, func(node int, cfg *raftfsm.GroupConfig) { s.views[node].configure(cfg) })
		defer s.close()
		s.changes = false
		for range 200 {
			s.act()
			s.actOnSites()
			s.pause()
		}
		s.inform()
		s.settle(s.steerLeaders)
		t.Logf("%d promotions, %d lost sites", s.history.Next(), s.losses)
	})
}

type sitesRun struct {
	*safetyRun
	views    [siteNodes]siteView
	steering [siteNodes]atomic.Bool
	history  quorum.History
	losses   int

	toggles, off bool
}

func (s *sitesRun) actOnSites() {
	site := siteOf(s.Nodes[s.rng.IntN(siteNodes)].ID)
	switch kind := s.rng.IntN(60); {
	case kind == 0:
		s.cutSites(s.upTo(10 * time.Second))
	case kind == 1 && s.toggles:
		s.off = !s.off
	case kind == 2 && (s.toggles || s.protected()):
		s.cutSites(s.upTo(10*time.Second) >> (8 * s.rng.IntN(2)))
		s.history = s.history.With(site, s.history.Next())
	case kind == 3:
		for _, n := range s.Nodes {
			if siteOf(n.ID) == site {
				s.restart(n)
			}
		}
	case kind < 8 && !s.toggles && s.protected():
		s.steerLeaders()
		s.run(s.upTo(30 * time.Millisecond)) // into a membership change
		s.failOver(site)
	case kind < 40:
		s.steerLeaders()
	}
	s.informNode(s.rng.IntN(siteNodes))
}

func (s *sitesRun) informNode(i int) {
	s.views[i].history.Store(s.history)
	s.views[i].off.Store(s.off)
}

func (s *sitesRun) inform() {
	for i := range s.views {
		s.informNode(i)
	}
}

func (s *sitesRun) protected() bool {
	return slices.ContainsFunc(s.Nodes, func(n *raftfsmtest.Node) bool { return n.Group(1).Voters().Protected(s.history) })
}

func (s *sitesRun) cutSites(d time.Duration) {
	for _, from := range s.IDs() {
		for _, to := range s.IDs() {
			if siteOf(from) != siteOf(to) {
				s.net.cut(from, to, d)
			}
		}
	}
}

// failOver requires that a promoted site elects a leader and demotes the other site without hearing from it.
func (s *sitesRun) failOver(site string) {
	s.net.reset(0)
	defer s.net.reset(20 << s.rng.IntN(6))
	s.cutSites(time.Hour)
	s.history = s.history.With(site, s.history.Next())
	s.losses++
	s.inform()
	for range 90 {
		s.run(time.Second)
		for _, n := range s.Nodes {
			if g := n.Group(1); g.IsLeader() && siteOf(n.ID) == site {
				if !g.Voters().Stretched() {
					return
				}
				s.exclusively(n, func(ctx context.Context) error { return s.views[n.Index].follow(ctx, g) })
			}
		}
	}
	for _, n := range s.Nodes {
		s.t.Logf("%s has %+v and %+v", n.ID, n.Group(1).Candidacy(), n.Group(1).Status())
	}
	s.t.Fatalf("I27: site %s does not take over after the promotions %v", site, s.history)
}

// exclusively runs op unless the node is busy with another, because a leader has one goroutine for its membership.
func (s *sitesRun) exclusively(n *raftfsmtest.Node, op func(context.Context) error) {
	if s.steering[n.Index].CompareAndSwap(false, true) {
		s.call(func(ctx context.Context, _ string) error {
			defer s.steering[n.Index].Store(false)
			return op(ctx)
		}, n.ID)
	}
}

// steerLeaders lets each leader follow the sites, and then take one step of a move or a return.
func (s *sitesRun) steerLeaders() {
	for _, n := range s.Nodes {
		g, id, remove := n.Group(1), s.Nodes[s.rng.IntN(siteNodes)].ID, s.rng.IntN(2) == 0
		if !g.IsLeader() {
			continue
		}
		s.exclusively(n, func(ctx context.Context) error {
			if err := s.views[n.Index].follow(ctx, g); err != nil {
				return err
			}
			voters := g.Candidacy().Config
			others := slices.DeleteFunc(s.IDs(), func(other string) bool { return other == id || siteOf(other) != siteOf(id) })
			votes := func(id string) bool { _, ok := voters.Voter(id); return ok }
			switch {
			case !votes(others[0]) && !votes(others[1]):
				return g.AddVoters(ctx, id, others[0])
			case !votes(id) || !votes(others[0]) || !votes(others[1]) || id == n.ID:
				return g.AddVoter(ctx, id)
			case remove:
				return g.RemoveServer(ctx, id)
			}
			return g.DemoteVoter(ctx, id)
		})
	}
}
