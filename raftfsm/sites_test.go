package raftfsm_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// The indexes of the nodes, named after their sites. The first four are the initial voters.
const (
	a1 = iota
	a2
	b1
	b2
	a3
	b3
	siteNodes
)

func siteOf(node string) string { return string("aabbab"[node[1]-'1']) }

// siteView is what one node knows about the sites.
type siteView struct {
	off     atomic.Bool
	history atomic.Value
}

func (v *siteView) promotions() quorum.History {
	h, _ := v.history.Load().(quorum.History)
	return h
}

func (v *siteView) configure(cfg *raftfsm.GroupConfig) {
	cfg.Promotions = v.promotions
	cfg.SiteOf = func(node string) string {
		if v.off.Load() {
			return ""
		}
		return siteOf(node)
	}
}

func (v *siteView) follow(ctx context.Context, g *raftfsm.Group) error {
	for {
		if due, err := g.FollowSites(ctx, v.promotions()); !due || err != nil || !g.IsLeader() {
			return err
		}
	}
}

type siteRig struct {
	*raftfsmtest.Cluster
	siteView
	t *testing.T
}

// withSites runs a test on a group with two voters in each site and the added ones. g is the leader's replica.
func withSites(t *testing.T, leader int, added []int, test func(t *testing.T, r *siteRig, g *raftfsm.Group)) {
	synctest.Test(t, func(t *testing.T) {
		r := &siteRig{t: t}
		r.Cluster = raftfsmtest.NewCluster(t, raftfsmtest.Options{
			Nodes: siteNodes, Voters: 4, Heartbeat: time.Second,
			Group: func(node int, cfg *raftfsm.GroupConfig) {
				small(node, cfg)
				r.configure(cfg)
			},
		})
		defer r.Close()
		g := r.group(leader)
		r.must(r.Leader(1).Group(1).TransferLeadership(testCtx(t), r.Nodes[leader].ID))
		raftfsmtest.WaitFor(t, "the chosen leader", g.IsLeader)
		r.must(r.follow(testCtx(t), g))
		for _, i := range added {
			r.must(g.AddVoter(testCtx(t), r.Nodes[i].ID))
		}
		time.Sleep(time.Second)
		test(t, r, g)
		r.must(r.Oracle.Err())
	})
}

func (r *siteRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *siteRig) group(node int) *raftfsm.Group { return r.Nodes[node].Group(1) }

func (r *siteRig) promote(site string) {
	h := r.promotions()
	r.history.Store(h.With(site, h.Next()))
}

// cutOff separates some nodes from all others.
func (r *siteRig) cutOff(nodes ...int) {
	for _, n := range r.Nodes {
		for _, i := range nodes {
			if !slices.Contains(nodes, n.Index) {
				r.Net.Isolate(n.ID, []string{r.Nodes[i].ID}, true)
			}
		}
	}
}

// neverLead watches raft itself, because a leader that cannot commit does not report its leadership.
func (r *siteRig) neverLead(nodes ...int) {
	r.t.Helper()
	for range 200 {
		for _, i := range nodes {
			if replica, _, _ := raftfsm.Internals(r.group(i)); replica.State() == raft.Leader {
				r.t.Fatalf("I22: %s leads without a quorum", r.Nodes[i].ID)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestThreeInOneSiteCommitNothing(t *testing.T) {
	withSites(t, a1, []int{a3}, func(t *testing.T, r *siteRig, g *raftfsm.Group) {
		r.cutOff(b1, b2)
		read := make(chan error, 1)
		go func() {
			_, err := g.ReadIndex(t.Context())
			read <- err
		}()
		if index, err := raftfsmtest.Propose(g, []byte("in one site")); err == nil {
			t.Fatalf("I22: one site has committed entry %d alone", index)
		}
		r.neverLead(a1, a2, a3, b1, b2)
		if <-read == nil {
			t.Error("I13: one site has confirmed a read alone")
		}
		r.promote("b")
		r.MustPropose(1, []byte("promoted"))
		r.neverLead(a1, a2, a3)
	})
}

func TestPromotedSiteElectsItsNewestLog(t *testing.T) {
	withSites(t, a1, nil, func(t *testing.T, r *siteRig, _ *raftfsm.Group) {
		r.Stop(b2)
		index := r.MustPropose(1, []byte("missed by b2"))
		r.Stop(b1)
		r.cutOff(a1, a2)
		r.promote("b")
		r.Start(b2)
		r.neverLead(b2)
		r.Start(b1)
		if leader := r.Leader(1); leader.Index != b1 {
			t.Fatalf("I22: %s leads without entry %d", leader.ID, index)
		}
		r.must(r.follow(testCtx(t), r.group(b1)))
		r.must(r.group(b2).WaitApplied(testCtx(t), index))
		if voters := r.group(b1).Voters(); voters.Stretched() {
			t.Errorf("the lost site still votes: %v", voters)
		}
	})
}

func TestNonvoterGetsOnlyCommittedEntries(t *testing.T) {
	changes := []func(*raftfsm.Group, context.Context, string) error{(*raftfsm.Group).DemoteVoter, (*raftfsm.Group).RemoveServer}
	for _, change := range changes {
		withSites(t, a1, []int{b3}, func(t *testing.T, r *siteRig, g *raftfsm.Group) {
			r.cutOff(b1, b3)
			if change(g, testCtx(t), r.Nodes[b2].ID) == nil {
				t.Fatal("the change was committed without site b")
			}
			if _, votes := r.group(b2).Candidacy().Config.Voter(r.Nodes[b2].ID); !votes {
				t.Error("a replica has received its removal before the commit")
			}
			r.Net.Isolate(r.Nodes[b2].ID, []string{r.Nodes[b1].ID, r.Nodes[b3].ID}, false)
			r.cutOff(a1, a2)
			r.promote("b")
			r.MustPropose(1, []byte("promoted"))
		})
	}
}

func TestUnsafeChangeIsRefused(t *testing.T) {
	withSites(t, a1, []int{a3}, func(t *testing.T, r *siteRig, g *raftfsm.Group) {
		r.off.Store(true) // with a voter that has no site, site a would be part of a majority without site b
		if err := g.AddVoter(testCtx(t), r.Nodes[b3].ID); !errors.Is(err, quorum.ErrUnsafeChange) {
			t.Fatalf("got %v, want ErrUnsafeChange", err)
		}
		r.must(r.follow(testCtx(t), g))
		if voters := g.Voters(); len(voters) != 4 || voters.In("") != 4 {
			t.Errorf("got %v, want four voters without sites", voters)
		}
	})
}

func TestSitesSurviveSnapshotAndRestart(t *testing.T) {
	withSites(t, b1, nil, func(t *testing.T, r *siteRig, g *raftfsm.Group) {
		r.promote("b")
		r.must(r.follow(testCtx(t), g))
		r.must(g.AddVoters(testCtx(t), r.Nodes[a1].ID, r.Nodes[a2].ID))
		r.Stop(a2) // it learns of b3 from a snapshot
		r.must(g.AddVoter(testCtx(t), r.Nodes[b3].ID))
		fill(t, r.Cluster, 1, "compacted", 300)
		r.must(g.Snapshot(testCtx(t)))
		r.Start(a2)
		r.Stop(a3)
		r.WaitEqual(1)
		want := g.Voters()
		r.Close()
		for _, i := range []int{a1, a2} {
			r.Start(i)
			if got := r.group(i).Candidacy().Config; !slices.Equal(got, want) || raftfsm.SnapshotTerm(r.group(i)) == 0 {
				t.Errorf("got %v, want %v from a snapshot", got, want)
			}
		}
		r.neverLead(a1, a2)
		r.promote("a")
		r.MustPropose(1, []byte("promoted"))
	})
}
