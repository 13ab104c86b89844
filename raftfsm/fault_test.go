package raftfsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// faulty wraps node 0's file system; fail decides which operations fail while it is armed.
type faulty struct {
	armed atomic.Bool
	hits  atomic.Int64
	fail  func(op errorfs.Op) bool
}

func (f *faulty) inject(op errorfs.Op) error {
	if f.armed.Load() && f.fail(op) {
		f.hits.Add(1)
		return syscall.EIO
	}
	return nil
}

func (f *faulty) host(node int, cfg *raftfsm.HostConfig) {
	if node == 0 {
		cfg.FS = errorfs.Wrap(cfg.FS, errorfs.InjectorFunc(f.inject))
	}
}

func isWrite(op errorfs.Op) bool {
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFileSync, errorfs.OpFileSyncData,
		errorfs.OpFileSyncTo, errorfs.OpRename:
		return true
	}
	return false
}

// TestG5StorageErrorEndsNode fails each kind of write in turn: the node ends with the cause, what it
// acknowledged before is there after a power loss, and the others go on.
func TestG5StorageErrorEndsNode(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(op errorfs.Op) bool{
		"log write": func(op errorfs.Op) bool { return isWrite(op) && strings.Contains(op.Path, "/log/") },
		"log fsync": func(op errorfs.Op) bool {
			return (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) && strings.Contains(op.Path, "/log/")
		},
		"tail":       func(op errorfs.Op) bool { return isWrite(op) && strings.HasSuffix(op.Path, "/tail") },
		"state":      func(op errorfs.Op) bool { return isWrite(op) && strings.Contains(op.Path, "/state/") },
		"blob write": func(op errorfs.Op) bool { return op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".blob") },
		"blob fsync": func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, ".blob")
		},
		"marker": func(op errorfs.Op) bool {
			return isWrite(op) && strings.HasSuffix(op.Path, "/snapshot.tmp")
		},
		"rename": func(op errorfs.Op) bool { return op.Kind == errorfs.OpRename },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &faulty{fail: fail}
				c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Host: f.host, Group: small})
				defer c.Close()
				fill(t, c, 1, "before", 30)
				c.WaitEqual(1)
				f.armed.Store(true)
				fill(t, c, 1, "after", 200)
				n := c.Nodes[0]
				<-n.FatalCh()
				if err := n.Fatal(); !errors.Is(err, raftfsm.ErrFailStop) || !strings.Contains(err.Error(), "input/output error") {
					t.Errorf("cause: %v", err)
				}
				if f.hits.Load() == 0 {
					t.Error("nothing failed")
				}
				if _, err := raftfsmtest.Propose(n.Group(1), []byte("late")); !errors.Is(err, raftfsm.ErrClosed) {
					t.Errorf("proposal at the failed node: %v", err)
				}
				c.Kill(0, 0, rand.New(rand.NewPCG(1, 1)))
				f.armed.Store(false)
				c.Start(0)
				c.WaitEqual(1)
			})
		})
	}
}

// TestG5VotesErrorEndsNode fails the store of votes.
func TestG5VotesErrorEndsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Control: true})
		defer c.Close()
		c.MustPropose(0, []byte("x"))
		n := c.Nodes[0]
		n.Disk.SetHook(func(op string, _ uint32) error {
			if op == "set" || op == "append" {
				return syscall.EIO
			}
			return nil
		})
		for i := range 5 {
			c.MustPropose(0, []byte(fmt.Sprintf("entry %d", i)))
		}
		<-n.FatalCh()
		if err := n.Fatal(); !errors.Is(err, syscall.EIO) {
			t.Errorf("cause: %v", err)
		}
		n.Disk.SetHook(nil)
		c.Kill(0, 0, rand.New(rand.NewPCG(1, 1)))
		c.Start(0)
		c.WaitEqual(0)
		c.WaitEqual(1)
	})
}

// slowHangUp is a layer whose connections take until released to close, as TLS may with a peer that does not
// read.
type slowHangUp struct {
	raftfsm.Layer
	released <-chan struct{}
}

type slowToClose struct {
	net.Conn
	released <-chan struct{}
}

func (l slowHangUp) Accept() (net.Conn, error) {
	c, err := l.Layer.Accept()
	return slowToClose{c, l.released}, err
}

func (c slowToClose) Close() error {
	<-c.released
	return c.Conn.Close()
}

// TestG5FailedFollowerConfirmsNothing fails the disk of a follower in the middle of a stream of entries,
// while its connections take long to close: the leader, which needs it for a majority, counts it for none of
// the entries that come after the failure, in no group.
func TestG5FailedFollowerConfirmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faulty{fail: func(op errorfs.Op) bool { return isWrite(op) && strings.Contains(op.Path, "/log/") }}
		released := make(chan struct{})
		groups := []uint32{1, 2, 3, 4}
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
			Nodes: 2, Groups: groups, Host: f.host, NoTrunk: func(int) bool { return true },
			Group: func(node int, cfg *raftfsm.GroupConfig) {
				if node == 0 {
					cfg.Layer = slowHangUp{cfg.Layer, released}
				}
			},
		})
		defer c.Close()
		for _, id := range groups {
			if leader := c.Leader(id); leader.Index == 0 {
				if err := leader.Group(id).TransferLeadership(testCtx(t), "n2"); err != nil {
					t.Fatal(err)
				}
			}
			fill(t, c, id, "before", 20)
			c.WaitEqual(id)
		}
		f.armed.Store(true)
		leader := c.Nodes[1]
		if _, err := raftfsmtest.Propose(leader.Group(1), []byte("the entry that fails")); err == nil {
			t.Error("the entry whose write failed was counted")
		}
		if f.hits.Load() == 0 {
			t.Fatal("nothing failed")
		}
		for _, id := range groups {
			if index, err := raftfsmtest.Propose(leader.Group(id), []byte("after the failure")); err == nil {
				t.Errorf("entry %d of group %d was counted, and the follower has no disk", index, id)
			}
		}
		close(released)
		<-c.Nodes[0].FatalCh()
		c.Kill(0, 0, rand.New(rand.NewPCG(1, 1)))
		f.armed.Store(false)
		c.Start(0)
		for _, id := range groups {
			c.WaitEqual(id)
		}
	})
}

// TestG5WritesAfterFailureAreRefused asks each store of a node that has failed to write.
func TestG5WritesAfterFailureAreRefused(t *testing.T) {
	h, err := raftfsm.OpenTestHost(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	log, err := h.SharedLog(1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	stable, err := raftfsmtest.NewDisk().Stable("", 1)
	if err != nil {
		t.Fatal(err)
	}
	votes, err := h.Votes(1, stable, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if err := log.StoreLogs(entries(1, 5, 1, 10)); err != nil {
		t.Fatal(err)
	}
	log.SetFence(5, 5)
	h.Fail(syscall.EIO)
	batch := h.State(1, 1).NewBatch()
	batch.Set([]byte("k"), []byte("v"))
	for what, err := range map[string]error{
		"log":         log.StoreLogs(entries(6, 7, 1, 10)),
		"truncation":  log.DeleteRange(1, 3),
		"vote":        votes.Set([]byte("LastVoteCand"), []byte("n2")),
		"vote's term": votes.SetUint64([]byte("LastVoteTerm"), 2),
		"state":       batch.Commit(),
		"flush":       h.Flush(),
	} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("%s: %v, want the failure", what, err)
		}
	}
	wantBounds(t, log, 1, 5)
	if err := votes.SetUint64([]byte("CurrentTerm"), 2); err != nil { // raft panics on one
		t.Errorf("term: %v", err)
	}
	if _, err := stable.GetUint64([]byte("CurrentTerm")); err == nil {
		t.Error("a term was written")
	}
}

// TestReceivedSnapshotFails fails each write of a stream that a leader sends, one after the other:
// nothing is restored from it, the old state stays, and the next try succeeds.
func TestReceivedSnapshotFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var at atomic.Int64
		f := &faulty{}
		f.fail = func(op errorfs.Op) bool {
			return isWrite(op) && strings.HasSuffix(op.Path, "/incoming") && at.Add(-1) == 0
		}
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Host: f.host, Group: small})
		defer c.Close()
		rng := rand.New(rand.NewPCG(1, 1))
		for k := int64(1); ; k++ {
			fill(t, c, 1, "a", 20)
			c.WaitEqual(1)
			c.Kill(0, 0, rng)
			fill(t, c, 1, "b", 200)
			if err := c.Leader(1).Group(1).Snapshot(testCtx(t)); err != nil {
				t.Fatal(err)
			}
			before := f.hits.Load()
			at.Store(k)
			f.armed.Store(true)
			c.Start(0)
			c.WaitEqual(1)
			f.armed.Store(false)
			if err := c.Nodes[0].Fatal(); err != nil {
				t.Fatal(err)
			}
			if f.hits.Load() == before {
				t.Logf("a stream takes %d writes", k-1)
				if k == 1 {
					t.Error("nothing failed")
				}
				return
			}
		}
	})
}

// TestCrashDuringInstall loses power at each write while a snapshot is installed: every image starts,
// with either state whole.
func TestCrashDuringInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(7, 7))
		var mu sync.Mutex
		var images []*raftfsmtest.Disk
		var recording atomic.Bool
		var c *raftfsmtest.Cluster
		c = raftfsmtest.NewCluster(t, raftfsmtest.Options{Group: small, Host: func(node int, cfg *raftfsm.HostConfig) {
			if node != 0 {
				return
			}
			cfg.FS = errorfs.Wrap(cfg.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if recording.Load() && isWrite(op) {
					mu.Lock()
					defer mu.Unlock()
					images = append(images, c.Nodes[0].Disk.Clone(len(images)%2*50, rng))
				}
				return nil
			}))
		}})
		defer c.Close()
		fill(t, c, 1, "a", 20)
		c.WaitEqual(1)
		c.Kill(0, 0, rng)
		fill(t, c, 1, "b", 200)
		if err := c.Leader(1).Group(1).Snapshot(testCtx(t)); err != nil {
			t.Fatal(err)
		}
		c.Start(0)
		recording.Store(true)
		c.WaitEqual(1)
		recording.Store(false)
		if len(images) < 10 {
			t.Fatalf("%d images", len(images))
		}
		t.Logf("%d images", len(images))
		for _, image := range images {
			c.Kill(0, 0, rng)
			c.Nodes[0].Disk = image
			c.Start(0) // the oracle holds what is loaded against the history
			c.WaitEqual(1)
		}
	})
}
