package raftfsm_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

func allSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// The log of a group that grew from one node begins with a membership in which that node is the only voter.
func TestReaddedReplicaDoesNotLeadAnOldMembership_I28(t *testing.T) {
	t.Parallel()
	for _, group := range []uint32{0, 1} {
		for _, transfer := range []bool{false, true} {
			t.Run(fmt.Sprintf("group %d, transfer %t", group, transfer), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testReaddedReplica(t, group, transfer) })
			})
		}
	}
}

func testReaddedReplica(t *testing.T, group uint32, transfer bool) {
	c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Voters: 1, Control: true, Dir: t.TempDir()})
	defer c.Close()
	ctx, first := testCtx(t), c.Nodes[0]
	fill(t, c, group, "alone", 10)
	allSucceed(t, first.Group(group).AddVoter(ctx, "n2"), first.Group(group).AddVoter(ctx, "n3"))
	c.WaitEqual(group)
	if transfer { // otherwise the replica is dropped in the term of its first entries
		allSucceed(t, first.Group(group).TransferLeadership(ctx, "n2"))
		c.WaitEqual(group)
	}
	c.Net.Isolate(first.ID, c.IDs(), true)
	time.Sleep(2 * time.Second)
	leader := c.Leader(group).Group(group)
	allSucceed(t, leader.RemoveServer(ctx, first.ID), first.Group(group).Close(), first.Host.DropGroup(group))
	c.Stop(0)
	c.Start(0)
	allSucceed(t, leader.AddNonvoter(ctx, first.ID), raftfsm.DeliverEntries(leader, first.Group(group), 1, 8))
	time.Sleep(time.Second)
	if index, err := raftfsmtest.Propose(first.Group(group), []byte("split brain")); err == nil {
		t.Fatalf("I28: a non-voter committed entry %d alone, while the group is at %d", index, leader.Status().Commit)
	}
	c.Net.Isolate(first.ID, c.IDs(), false)
	allSucceed(t, leader.AddVoter(ctx, first.ID)) // the replica has not deposed the leader either
	c.WaitEqual(group)
	c.Stop(c.Leader(group).Index)
	c.MustPropose(group, []byte("needs its vote"))
	replica, _, _ := raftfsm.Internals(first.Group(group))
	raftfsmtest.WaitFor(t, "its election timeout", func() bool { return replica.ReloadableConfig().HeartbeatTimeout < time.Second })
}

// refusedVote is a disk that fails before it stores a vote.
type refusedVote struct{ raftfsm.StableLog }

func (s refusedVote) Set(key, value []byte) error {
	if string(key) == store.KeyVoteTerm {
		return errors.New("power loss")
	}
	return s.StableLog.Set(key, value)
}

func TestReaddedReplicaKeepsItsVoteAcrossACrash_I21(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crash := false
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Nodes: 1, Dir: t.TempDir(), Host: func(_ int, cfg *raftfsm.HostConfig) {
			if crash {
				cfg.Stable = func(dir string, group uint32) (raftfsm.StableLog, error) {
					s, err := raftfsm.OpenBolt(dir, group)
					return refusedVote{s}, err
				}
			}
		}})
		defer c.Close()
		n := c.Leader(1)
		_, term := n.Group(1).Leader()
		allSucceed(t, n.Group(1).Close(), n.Host.DropGroup(1))
		c.Stop(0)
		if crash = true; c.TryStart(0) == nil {
			t.Fatal("the replica stored no vote")
		}
		crash = false
		c.Start(0)
		if standings, err := n.Host.Standings(); err != nil || standings[1].Vote != term {
			t.Errorf("I21: got %+v, %v, want a vote in term %d", standings[1], err, term)
		}
	})
}

func (r staleRig) requireSameMembers(t *testing.T) {
	t.Helper()
	if errors.Is(r.follower.Fatal(), raftfsm.ErrDivergent) {
		r.Kill(r.follower.Index, 100, rand.New(rand.NewPCG(1, 1)))
		r.Start(r.follower.Index)
	}
	if got, want := r.follower.Group(1).Members(), r.leader.Group(1).Members(); !slices.Equal(got, want) {
		t.Errorf("I28: the follower has the members %v, want %v", got, want)
	}
	fill(t, r.Cluster, 1, "later", 10)
	allSucceed(t, r.leader.Group(1).TrimLog(testCtx(t), 1, 1<<20)) // a leader that sends snapshots lacks the entries
	r.Net.Isolate(r.follower.ID, r.IDs(), false)
	r.WaitEqual(1)
}

func TestLateSnapshotKeepsANewerMembership_I28(t *testing.T) {
	withStaleRig(t, func(t *testing.T, r staleRig) {
		ctx, leader, follower := testCtx(t), r.leader.Group(1), r.follower.Group(1)
		r.Net.Isolate(r.follower.ID, r.IDs(), true)
		_, log, _ := raftfsm.Internals(follower)
		allSucceed(t, leader.Snapshot(ctx), leader.AddNonvoter(ctx, "n4"),
			raftfsm.DeliverEntries(leader, follower, r.last+1, r.last+1), log.Sync(), raftfsm.DeliverSnapshot(leader, follower))
		r.requireSameMembers(t)
	})
}

func TestLateEntriesKeepTheMembershipOfASnapshot_I28(t *testing.T) {
	withStaleRig(t, func(t *testing.T, r staleRig) {
		ctx, leader, follower := testCtx(t), r.leader.Group(1), r.follower.Group(1)
		r.Net.Isolate(r.follower.ID, r.IDs(), true)
		allSucceed(t, leader.AddNonvoter(ctx, "n4"), leader.RemoveServer(ctx, "n4"), leader.Snapshot(ctx),
			raftfsm.DeliverSnapshot(leader, follower), raftfsm.DeliverEntries(leader, follower, r.last+1, r.last+1))
		r.requireSameMembers(t)
	})
}

func TestFailedNodeGetsNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Voters: 1})
		defer c.Close()
		g := c.Leader(1).Group(1)
		allSucceed(t, g.AddNonvoter(testCtx(t), "n2"))
		time.Sleep(time.Second)
		c.Net.Isolate("n2", c.IDs(), true) // It has every entry.
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := g.AddVoter(ctx, "n2"); err == nil || len(g.Candidacy().Config) != 1 || !g.IsLeader() {
			t.Fatalf("AddVoter returned %v, and the members are %v", err, g.Members())
		}
		c.Net.Isolate("n2", c.IDs(), false)
		allSucceed(t, g.AddVoter(testCtx(t), "n2"))
	})
}
