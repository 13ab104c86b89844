package raftfsm_test

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// TestRestartReplaysLittle: the state is made durable while it changes little, too, so that a crash does not
// replay all that the log holds.
func TestRestartReplaysLittle(t *testing.T) {
	const entries, debt = 400, 50
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
			Nodes: 1, Group: func(_ int, cfg *raftfsm.GroupConfig) { cfg.ReplayEntries = debt },
		})
		defer c.Close()
		for range entries {
			c.MustPropose(1, []byte("x")) // one slot: hardly any dirty state
		}
		synctest.Wait() // the last flush is over
		last := c.Nodes[0].Group(1).Status().LastIndex
		c.Kill(0, 0, rand.New(rand.NewPCG(1, 2)))
		if err := c.TryStart(0); err != nil {
			t.Fatal(err)
		}
		if loaded := c.Nodes[0].Machine(1).Loaded(); last-loaded > 2*debt {
			t.Errorf("%d of %d entries were applied again", last-loaded, last)
		}
	})
}

// fillAndCrash commits 1,000 entries of 1 KiB in each of four groups of one node, with a replay budget of 200 KiB,
// and cuts the power.
func fillAndCrash(t *testing.T, snapshotBytes int64) *raftfsmtest.Cluster {
	c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
		Nodes: 1, Groups: []uint32{1, 2, 3, 4},
		Group: func(_ int, cfg *raftfsm.GroupConfig) { cfg.ReplayBytes, cfg.SnapshotBytes = 200<<10, snapshotBytes },
	})
	for i := range 4000 {
		c.MustPropose(uint32(1+i%4), make([]byte, 1024))
	}
	synctest.Wait()
	c.Kill(0, 0, rand.New(rand.NewPCG(1, 2)))
	return c
}

func TestCheckpointsBoundTheReplayOfANode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := fillAndCrash(t, 0)
		defer c.Close()
		c.Start(0)
		var replayed uint64
		var read int64
		for id := uint32(1); id <= 4; id++ {
			st := c.Nodes[0].Group(id).Status()
			replayed, read = replayed+st.LastIndex-c.Nodes[0].Machine(id).Loaded(), read+st.LogBytes
			if st.FirstIndex != 1 {
				t.Errorf("group %d: checkpoints have truncated the log at %d", id, st.FirstIndex)
			}
		}
		if replayed > 400 || read > 400<<10 {
			t.Errorf("the start has read %d bytes and replays %d entries, want at most 400 KiB and 400", read, replayed)
		}
		raftfsmtest.WaitFor(t, "the older entries to be verified", func() bool {
			n := c.Nodes[0].Group(4).LogBytes()
			return n > 1000<<10 && n < 1100<<10
		})
	})
}

// A node that restarts more often than it fills raft.snapshot_after must truncate its log all the same.
func TestRestartsDoNotPostponeTruncation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 1200 << 10
		c := fillAndCrash(t, limit)
		defer c.Close()
		for range 4 {
			c.Start(0)
			time.Sleep(time.Minute)
			for range 400 {
				c.MustPropose(1, make([]byte, 1024))
			}
			synctest.Wait()
			if n := c.Nodes[0].Group(1).LogBytes(); n > limit*3/2 {
				t.Fatalf("the log has %d bytes, want at most %d", n, limit*3/2)
			}
			c.Stop(0)
		}
	})
}

func TestDamageBeforeTheCheckpointIsFound(t *testing.T) {
	t.Parallel()
	damages := map[string]func(*pebble.DB, []byte) error{
		"hole":     func(db *pebble.DB, key []byte) error { return db.Delete(key, pebble.Sync) },
		"checksum": func(db *pebble.DB, key []byte) error { return db.Set(key, make([]byte, 100), pebble.Sync) },
	}
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := fillAndCrash(t, 0)
				defer c.Close()
				db, err := pebble.Open("/data/log", store.BaseOptions(c.Nodes[0].Disk.FS(), store.NewFailStop(zap.NewNop(), nil), zap.NewNop()))
				if err != nil {
					t.Fatal(err)
				}
				if err := errors.Join(damage(db, (&store.SharedLog{Group: 2}).Key(100)), db.Close()); err != nil {
					t.Fatal(err)
				}
				if err := openRepair(t, c.Nodes[0], 2); !errors.Is(err, raftfsm.ErrCorrupt) {
					t.Errorf("an offline recovery: %v, want ErrCorrupt", err)
				}
				if err := openRepair(t, c.Nodes[0], 3); err != nil {
					t.Errorf("an offline recovery of an undamaged group: %v", err)
				}
				c.Start(0)
				raftfsmtest.WaitFor(t, "the node to stop", func() bool { return errors.Is(c.Nodes[0].Fatal(), raftfsm.ErrCorrupt) })
				c.Kill(0, 100, rand.New(rand.NewPCG(1, 2)))
				if err := c.TryStart(0); !errors.Is(err, raftfsm.ErrCorrupt) {
					t.Errorf("the next start: %v, want ErrCorrupt", err)
				}
			})
		})
	}
}

// openRepair opens and closes a replica of a stopped node, as an offline recovery does.
func openRepair(t *testing.T, n *raftfsmtest.Node, group uint32) error {
	t.Helper()
	h, err := raftfsm.OpenHost(raftfsm.HostConfig{
		Dir: "/data", NodeID: n.ID, FS: n.Disk.FS(), Stable: n.Disk.Stable, Fatal: func(err error) { t.Errorf("fatal: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := h.OpenRepair(group, false)
	if err == nil {
		err = r.Close()
	}
	return errors.Join(err, h.Close())
}
