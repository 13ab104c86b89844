package raftfsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// TestCommitLatency proposes 300 entries a second. A commit waits for the running fsync and then for its own, on
// the leader and on a follower at the same time, and for one round trip.
func TestCommitLatency(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ fsync, trip time.Duration }{
		{5 * time.Millisecond, 0}, {10 * time.Millisecond, 0}, {10 * time.Millisecond, 2 * time.Millisecond},
	} {
		t.Run(fmt.Sprintf("fsync %v, round trip %v", c.fsync, c.trip), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := raftfsmtest.NewCluster(t, raftfsmtest.Options{Heartbeat: time.Second})
				defer cl.Close()
				cl.MustPropose(1, []byte("first"))
				for _, n := range cl.Nodes {
					n.Disk.SetLogDelay(c.fsync*9/10, c.fsync*11/10)
					for _, other := range cl.IDs() {
						cl.Net.SetDelay(n.ID, other, c.trip/2)
					}
				}
				p50 := float64(medianCommit(t, cl.Leader(1))-c.trip) / float64(c.fsync)
				t.Logf("p50: %.2f fsyncs and a round trip", p50)
				if p50 > 1.8 {
					t.Error("a commit waits for more than the running fsync and its own")
				}
				cl.WaitEqual(1)
			})
		})
	}
}

func medianCommit(t *testing.T, lead *raftfsmtest.Node) time.Duration {
	rng, took := rand.New(rand.NewPCG(1, 1)), make([]time.Duration, 400)
	var pending sync.WaitGroup
	for i := range took {
		time.Sleep(time.Duration(rng.ExpFloat64() * float64(time.Second) / 300))
		start := time.Now()
		pending.Add(1)
		lead.Group(1).Propose([]byte("entry"), func(_ any, _ uint64, err error) {
			if took[i] = time.Since(start); err != nil {
				t.Error(err)
			}
			pending.Done()
		})
	}
	pending.Wait()
	slices.Sort(took)
	return took[len(took)/2]
}

// TestPipelineWindow: a follower that confirms nothing gets a bounded number of messages and bytes, and catches up
// afterwards.
func TestPipelineWindow(t *testing.T) {
	for _, c := range []struct{ size, least, most int }{{10, 32, 32}, {10 << 10, 6, 12}} {
		withPowerRig(t, raftfsmtest.Options{Heartbeat: time.Second}, func(r *powerRig) {
			before := r.group(1).Status().LastIndex
			r.stall(1)
			for range 40 {
				r.propose(c.size)
			}
			if got := int(r.group(1).Status().LastIndex - before); got < c.least || got > c.most {
				r.t.Errorf("%d entries of %d bytes are in flight, want %d to %d", got, c.size, c.least, c.most)
			}
			r.nodes[1].Disk.SetLogDelay(0, 0)
			r.WaitEqual(1)
		})
	}
}

// TestSynchronousFollowerGetsBatches: a follower that blocks in each append, as older versions and the control
// group do, gets one message at a time with all entries that have gathered.
func TestSynchronousFollowerGetsBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Control: true, Heartbeat: time.Second})
		defer c.Close()
		c.MustPropose(0, []byte("first"))
		c.WaitEqual(0)
		slow := c.Nodes[(c.Leader(0).Index+1)%3]
		var appends atomic.Int64
		slow.Disk.SetDelay(20 * time.Millisecond)
		slow.Disk.SetHook(func(op string, _ uint32) error {
			if op == "append" {
				appends.Add(1)
			}
			return nil
		})
		for range 30 {
			c.MustPropose(0, []byte("entry"))
			time.Sleep(time.Millisecond)
		}
		c.WaitEqual(0)
		if n := appends.Load(); n > 3 {
			t.Errorf("30 entries in 30 ms cost the follower %d fsyncs of 20 ms", n)
		}
	})
}
