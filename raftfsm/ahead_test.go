package raftfsm_test

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// TestAheadOfOwnDisk (Ongaro 10.2.1): followers write an entry while the leader writes it, and it is not
// acknowledged before the leader has: its own disk is one of the majority that raft counts.
func TestAheadOfOwnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Control: true}) // the control group's log goes through the hook
		defer c.Close()
		c.MustPropose(0, []byte("first"))
		c.WaitEqual(0)
		lead := c.Leader(0)
		before := lead.Group(0).Status().LastIndex
		release := make(chan struct{})
		lead.Disk.SetHook(func(op string, group uint32) error {
			if op == "append" && group == 0 {
				<-release
			}
			return nil
		})
		answered := make(chan error, 1)
		lead.Group(0).Propose([]byte("second"), func(_ any, _ uint64, err error) { answered <- err })
		time.Sleep(20 * time.Millisecond) // in fake time: until nothing is left to do but to write
		for _, n := range c.Nodes {
			want := before + 1
			if n == lead {
				want = before
			}
			if got := n.Group(0).Status().LastIndex; got != want {
				t.Errorf("%s has entries up to %d, want %d", n.ID, got, want)
			}
		}
		select {
		case err := <-answered:
			t.Fatalf("answered before the leader has it: %v", err)
		default:
		}
		close(release)
		if err := <-answered; err != nil {
			t.Fatal(err)
		}
		lead.Disk.SetHook(nil)
		c.WaitEqual(0)
	})
}

// TestAheadSendsOnce: what was sent ahead is not sent again by raft.
func TestAheadSendsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Heartbeat: time.Second})
		defer c.Close()
		c.MustPropose(1, []byte("first"))
		c.WaitEqual(1)
		lead := c.Leader(1)
		sent := func() (n int64) {
			for _, other := range c.IDs() {
				n += c.Net.Bytes(lead.ID, other)
			}
			return n
		}
		const entries, size = 20, 10 << 10
		before := sent()
		for range entries {
			c.MustPropose(1, make([]byte, size))
		}
		// The last entry may be answered before the second follower has it. And if raft comes late for one
		// entry and finds the next one there, it asks for both, of which only the second is then sent ahead:
		// both go again.
		if got := (sent() - before) / size; got < 2*entries-1 || got > 2*entries+entries/4 {
			t.Errorf("%d times %d bytes for %d entries and two followers", got, size, entries)
		}
	})
}

// TestAheadForgetsReplaced: a replica that was removed, emptied and added again is brought up from nothing:
// nothing that the one before it answered counts for it, whatever the leader has sent ahead.
func TestAheadForgetsReplaced(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 4))
			replaced := false
			c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Group: func(_ int, cfg *raftfsm.GroupConfig) {
				if replaced {
					cfg.Bootstrap = nil
				}
			}})
			defer c.Close()
			fill(t, c, 1, "a", 200) // more than raft sends at once
			c.WaitEqual(1)
			lead := c.Leader(1)
			gone := (lead.Index + 1 + rng.IntN(2)) % 3
			var load sync.WaitGroup
			stop := make(chan struct{})
			load.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
						c.MustPropose(1, []byte("load"))
					}
				}
			})
			if err := lead.Group(1).RemoveServer(testCtx(t), c.Nodes[gone].ID); err != nil {
				t.Fatal(err)
			}
			c.Kill(gone, 0, rng)
			replaced = true
			c.Nodes[gone].Disk = raftfsmtest.NewDisk()
			c.Start(gone)
			if err := lead.Group(1).AddVoter(testCtx(t), c.Nodes[gone].ID); err != nil {
				t.Fatal(err)
			}
			close(stop)
			load.Wait()
			c.WaitEqual(1)
		})
	}
}
