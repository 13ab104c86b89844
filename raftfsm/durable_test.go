package raftfsm_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

const (
	// stalledFsync is how long an fsync takes on a stalled disk: many election timeouts, but less than the watchdog's.
	stalledFsync = time.Second
	// moment is long enough for everything but a stalled fsync, and shorter than an election timeout.
	moment = 20 * time.Millisecond
)

// powerRig is a cluster with one shard whose disks stall and whose nodes lose power.
type powerRig struct {
	*raftfsmtest.Cluster
	t *testing.T
	// nodes are the leader and then its followers.
	nodes []*raftfsmtest.Node
	acked atomic.Uint64 // highest index
}

func withPowerRig(t *testing.T, o raftfsmtest.Options, play func(r *powerRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &powerRig{Cluster: raftfsmtest.NewCluster(t, o), t: t}
		defer r.Close()
		r.MustPropose(1, []byte("first"))
		lead := r.Leader(1)
		for i := range r.Nodes {
			r.nodes = append(r.nodes, r.Nodes[(lead.Index+i)%len(r.Nodes)])
			if o.Voters > 0 && i >= o.Voters {
				if err := lead.Group(1).AddNonvoter(testCtx(t), r.Nodes[i].ID); err != nil {
					t.Fatal(err)
				}
			}
		}
		r.MustPropose(1, []byte("second"))
		r.WaitEqual(1)
		time.Sleep(moment)
		play(r)
	})
}

// group returns the replica of nodes[i].
func (r *powerRig) group(i int) *raftfsm.Group { return r.nodes[i].Group(1) }

func (r *powerRig) stall(nodes ...int) {
	for _, i := range nodes {
		r.nodes[i].Disk.SetLogDelay(stalledFsync, stalledFsync)
	}
}

// propose proposes an entry at the first leader, and lets a moment pass.
func (r *powerRig) propose(size int) {
	r.group(0).Propose(make([]byte, size), func(_ any, index uint64, err error) {
		if err == nil {
			r.acked.Store(index)
			r.Oracle.Acked(1, index)
		}
	})
	time.Sleep(moment)
}

// background runs an operation that the power loss may cut short.
func (r *powerRig) background(op func(ctx context.Context) error) {
	ctx := testCtx(r.t)
	go func() { _ = op(ctx) }()
	time.Sleep(moment)
}

// powerLoss cuts the power of all nodes at once and starts them again. Each must start, and have all that the
// others remember of it. It returns how many have the last acknowledged entry on disk.
func (r *powerRig) powerLoss() (copies int) {
	r.t.Helper()
	hosts := map[string]*raftfsm.Host{}
	var down sync.WaitGroup
	for _, n := range r.nodes {
		hosts[n.ID] = n.Host
		r.Net.Isolate(n.ID, r.IDs(), true)
		down.Go(func() { r.Kill(n.Index, 0, rand.New(rand.NewPCG(1, 1))) })
	}
	down.Wait()
	for _, n := range r.nodes {
		n.Disk.SetLogDelay(0, 0)
		n.Disk.SetLogHook(nil)
		r.Start(n.Index)
		if n.Group(1).Status().LastIndex >= r.acked.Load() {
			copies++
		}
		own, err := n.Host.Standings()
		if err != nil {
			r.t.Fatal(err)
		}
		for id, h := range hosts {
			if heard := h.Recall(n.ID).Groups[1]; own[1].Lacks(heard) {
				r.t.Errorf("I25: %s has %+v after a power loss, but %s remembers %+v", n.ID, own[1], id, heard)
			}
		}
	}
	for _, n := range r.nodes {
		r.Net.Isolate(n.ID, r.IDs(), false)
	}
	return copies
}

// survives checks that a power loss now leaves what was acknowledged on a quorum, and that the group recovers.
func (r *powerRig) survives(quorum int) {
	r.t.Helper()
	if copies := r.powerLoss(); copies < quorum {
		r.t.Fatalf("I22: entry %d was acknowledged, and %d disks have it after a power loss", r.acked.Load(), copies)
	}
	r.MustPropose(1, []byte("after"))
	r.WaitEqual(1)
}

// TestNoAckBeforeQuorumFsync: an entry that is in every log, but synced on a minority, is not acknowledged.
func TestNoAckBeforeQuorumFsync(t *testing.T) {
	t.Parallel()
	noTrunk := func(int) bool { return true }
	for _, c := range []struct {
		name    string
		o       raftfsmtest.Options
		stalled []int // 0 is the leader
		size    int
		quorum  int
	}{
		{name: "leader and a follower", stalled: []int{0, 1}, size: 10, quorum: 2},
		{name: "leader and a follower, large entry", stalled: []int{0, 1}, size: 70 << 10, quorum: 2},
		{name: "leader", stalled: []int{0}, size: 10, quorum: 2},
		{name: "followers", stalled: []int{1, 2}, size: 10, quorum: 2},
		{name: "followers, large entry", stalled: []int{1, 2}, size: 70 << 10, quorum: 2},
		{name: "followers without trunks", o: raftfsmtest.Options{NoTrunk: noTrunk}, stalled: []int{1, 2}, size: 10, quorum: 2},
		{name: "three of five", o: raftfsmtest.Options{Nodes: 5}, stalled: []int{1, 2, 3}, size: 10, quorum: 3},
		{name: "single voter", o: raftfsmtest.Options{Nodes: 1}, stalled: []int{0}, size: 10, quorum: 1},
		{name: "single voter with non-voters", o: raftfsmtest.Options{Voters: 1}, stalled: []int{0}, size: 10, quorum: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			withPowerRig(t, c.o, func(r *powerRig) {
				before := r.group(0).Status().Commit
				r.stall(c.stalled...)
				r.propose(c.size)
				r.propose(c.size)
				for i, n := range r.nodes {
					if commit := r.group(i).Status().Commit; commit != before {
						r.t.Errorf("I22: %s has committed entry %d before its fsync", n.ID, commit)
					}
				}
				r.survives(c.quorum)
			})
		})
	}
}

// TestStateStaysBehindDurableLog: a follower learns that entries are committed while its own fsync is running.
// If it applied and flushed them, its next start would find the state ahead of the log.
func TestStateStaysBehindDurableLog(t *testing.T) {
	flushOften := func(_ int, cfg *raftfsm.GroupConfig) { cfg.ReplayBytes = 1 }
	withPowerRig(t, raftfsmtest.Options{Group: flushOften}, func(r *powerRig) {
		r.stall(1)
		for range 3 {
			r.propose(10)
		}
		if st := r.group(1).Status(); st.Commit <= st.Applied || st.LastIndex != r.acked.Load() {
			r.t.Errorf("the follower should hold committed entries up to %d without applying them: %+v", r.acked.Load(), st)
		}
		r.survives(2)
	})
}

// TestNewTermWaitsForLog: a new term raises the mark of a follower to its commit index, and the mark must not
// reach the disk before the entries. The term changes by a leadership transfer.
func TestNewTermWaitsForLog(t *testing.T) {
	withPowerRig(t, raftfsmtest.Options{}, func(r *powerRig) {
		r.stall(1)
		for range 3 {
			r.propose(10)
		}
		if err := r.group(0).TransferLeadership(testCtx(r.t), r.nodes[2].ID); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(moment)
		r.survives(2)
	})
}

// sweep plays a schedule with a power loss at several times before and after the end of a stalled fsync.
func sweep(t *testing.T, o raftfsmtest.Options, quorum int, schedule func(r *powerRig)) {
	for _, after := range []time.Duration{moment, stalledFsync, 2 * stalledFsync, 3 * stalledFsync} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			withPowerRig(t, o, func(r *powerRig) {
				schedule(r)
				time.Sleep(after)
				r.survives(quorum)
			})
		})
	}
}

// TestTruncateUnsyncedSuffix: a deposed leader gets conflicting entries while its own are not synced yet. The
// tail file must not end up above the shorter log.
func TestTruncateUnsyncedSuffix(t *testing.T) {
	sweep(t, raftfsmtest.Options{}, 2, func(r *powerRig) {
		r.stall(0)
		r.Net.Isolate(r.nodes[0].ID, r.IDs(), true)
		for range 10 {
			r.group(0).Propose([]byte("lost"), func(any, uint64, error) {})
		}
		raftfsmtest.WaitFor(r.t, "a new leader", func() bool { return r.group(1).IsLeader() || r.group(2).IsLeader() })
		r.acked.Store(r.MustPropose(1, []byte("kept")))
		r.Net.Isolate(r.nodes[0].ID, r.IDs(), false)
	})
}

// TestTransferWithUnsyncedEntries: a leader hands over while it and its successor wait for their fsyncs.
func TestTransferWithUnsyncedEntries(t *testing.T) {
	sweep(t, raftfsmtest.Options{}, 2, func(r *powerRig) {
		r.stall(0, 1)
		r.propose(10)
		lead, heir := r.group(0), r.nodes[1].ID
		r.background(func(ctx context.Context) error { return lead.TransferLeadership(ctx, heir) })
	})
}

// TestLastVoterWaitsForFsync: once the other voter is demoted, raft commits by the leader's copy alone. That
// includes entries from before the change. The demoted voter must not get the change first either: it would block
// every election after the power loss.
func TestLastVoterWaitsForFsync(t *testing.T) {
	withPowerRig(t, raftfsmtest.Options{Nodes: 2}, func(r *powerRig) {
		lead, other := r.group(0), r.nodes[1].ID
		before := lead.Status().Commit
		r.stall(0)
		r.propose(10)
		r.background(func(ctx context.Context) error { return lead.DemoteVoter(ctx, other) })
		if commit := lead.Status().Commit; commit != before {
			r.t.Errorf("I22: entry %d is committed before the fsync of the only voter", commit)
		}
		r.survives(1)
	})
}

// TestSnapshotOverUnsyncedEntries: a follower installs a snapshot while older entries wait for their fsync.
func TestSnapshotOverUnsyncedEntries(t *testing.T) {
	t.Parallel()
	short := func(_ int, cfg *raftfsm.GroupConfig) { cfg.TrailingBytes = 1 }
	sweep(t, raftfsmtest.Options{Group: short}, 2, func(r *powerRig) {
		lead, slow := r.nodes[0].ID, r.nodes[1]
		slow.Disk.SetLogDelay(2*stalledFsync, 2*stalledFsync)
		r.propose(10)
		r.Net.Cut(lead, slow.ID)
		fill(r.t, r.Cluster, 1, "a", 80)
		r.propose(10)
		if err := r.group(0).Snapshot(testCtx(r.t)); err != nil {
			r.t.Fatal(err)
		}
		r.Net.Reset(slow.ID)
		r.Net.Heal(lead, slow.ID)
	})
}

// TestFsyncFailsAfterAppend: StoreLogs has long returned when the fsync fails. The node stops, and confirms nothing.
func TestFsyncFailsAfterAppend(t *testing.T) {
	for name, failing := range map[string][]int{"leader": {0, 1}, "followers": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			withPowerRig(t, raftfsmtest.Options{}, func(r *powerRig) {
				for _, i := range failing {
					r.nodes[i].Disk.SetLogHook(func() error {
						time.Sleep(3 * moment)
						return syscall.EIO
					})
				}
				for range 5 {
					r.propose(10)
				}
				for _, i := range failing {
					if err := r.nodes[i].Fatal(); !errors.Is(err, syscall.EIO) {
						r.t.Errorf("I23: %s stopped with %v", r.nodes[i].ID, err)
					}
				}
				if index := r.acked.Load(); index != 0 {
					r.t.Errorf("I22: entry %d was acknowledged", index)
				}
				r.survives(2)
			})
		})
	}
}
