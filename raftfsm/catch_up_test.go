package raftfsm_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// 3,000 entries of 1 KiB take 47 round trips at 64 entries each.
func TestCatchUpIsBoundedByBytes(t *testing.T) {
	t.Parallel()
	const roundTrip = 80 * time.Millisecond
	for _, want := range []struct{ cache, least, most int }{{8 << 20, 1, 6}, {256 << 10, 11, 20}} {
		synctest.Test(t, func(t *testing.T) {
			c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
				Heartbeat: time.Second, Host: func(_ int, cfg *raftfsm.HostConfig) { cfg.LogCacheBytes = want.cache },
			})
			defer c.Close()
			lead := c.Leader(1)
			far := c.Nodes[(lead.Index+1)%3]
			c.Net.SetDelay(far.ID, lead.ID, roundTrip)
			far.Group(1).PauseReplication(true)
			c.MustPropose(1, []byte("first"))
			time.Sleep(time.Second)
			fill(t, c, 1, "a", 3000)
			far.Group(1).PauseReplication(false)
			began := time.Now()
			c.WaitEqual(1)
			if trips := int(time.Since(began) / roundTrip); trips < want.least || trips > want.most {
				t.Errorf("%d round trips, want %+v", trips, want)
			}
		})
	}
}

// pacedMachine applies 2,000 entries per second while slow is set.
type pacedMachine struct {
	raftfsm.Machine
	slow *atomic.Bool
}

func (m pacedMachine) Apply(index, term uint64, entry []byte) (any, error) {
	if m.slow.Load() {
		time.Sleep(500 * time.Microsecond)
	}
	return m.Machine.Apply(index, term, entry)
}

// The leader needs the heartbeats of the follower that catches up, because the other one has stopped.
func TestFollowerAnswersHeartbeatsWhileItCatchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
			Heartbeat: time.Second, Host: func(_ int, cfg *raftfsm.HostConfig) { cfg.LogCacheBytes = 8 << 20 },
			Group: func(_ int, cfg *raftfsm.GroupConfig) { cfg.Machine = pacedMachine{cfg.Machine, &slow} },
		})
		defer c.Close()
		lead := c.Leader(1)
		behind := c.Nodes[(lead.Index+1)%3].Group(1)
		behind.PauseReplication(true)
		for _, tag := range []string{"a", "b", "c", "d", "e"} {
			fill(t, c, 1, tag, 3000)
		}
		c.Stop((lead.Index + 2) % 3)
		before := lead.Group(1).Status()
		slow.Store(true)
		behind.PauseReplication(false)
		time.Sleep(9 * time.Second)
		if s := behind.Status(); !lead.Group(1).IsLeader() || s.Term != before.Term || s.Applied < before.Applied {
			t.Errorf("the follower is at entry %d in term %d, want %d in term %d", s.Applied, s.Term, before.Applied, before.Term)
		}
	})
}
