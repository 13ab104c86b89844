package raftfsm_test

import (
	"bytes"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// handshakes lets every new connection time out while broken is set, and counts the others. With refusing, the peer
// refuses it instead.
type handshakes struct {
	broken, refusing atomic.Bool
	passed           atomic.Int32
}

type refusedError struct{}

func (refusedError) Error() string { return "refused" }
func (refusedError) Refused() bool { return true }

type brittleLayer struct {
	raftfsm.Layer
	*handshakes
}

func (l brittleLayer) Dial(node string, timeout time.Duration) (net.Conn, error) {
	if l.broken.Load() {
		time.Sleep(timeout)
		if l.refusing.Load() {
			return nil, refusedError{}
		}
		return nil, os.ErrDeadlineExceeded
	}
	l.passed.Add(1)
	return l.Layer.Dial(node, timeout)
}

// withoutHandshakes returns a running cluster that can open no further connection.
func withoutHandshakes(t *testing.T) (*raftfsmtest.Cluster, *handshakes) {
	h := new(handshakes)
	c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
		Trunk: func(l raftfsm.Layer) raftfsm.Layer { return brittleLayer{l, h} },
		Group: func(i int, cfg *raftfsm.GroupConfig) {
			small(i, cfg)
			cfg.Layer = brittleLayer{cfg.Layer, h}
		},
	})
	t.Cleanup(c.Close)
	for _, n := range c.Nodes {
		n.Host.KeepTrunks(func() []string { return nil })
	}
	c.MustPropose(1, []byte("first"))
	time.Sleep(3 * time.Second)
	h.broken.Store(true)
	return c, h
}

func commitLarge(t *testing.T, c *raftfsmtest.Cluster, size int) {
	t.Helper()
	var done atomic.Bool
	c.Leader(1).Group(1).Propose(bytes.Repeat([]byte("x"), size), func(_ any, _ uint64, err error) { done.Store(err == nil) })
	raftfsmtest.WaitFor(t, "the commit of a large entry", done.Load)
	c.WaitEqual(1)
}

func TestLargeEntriesNeedNoHandshake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, h := withoutHandshakes(t)
		commitLarge(t, c, 100_000)
		commitLarge(t, c, 4<<20)
		h.passed.Store(0)
		h.broken.Store(false)
		for range 3 {
			time.Sleep(2 * time.Second)
			commitLarge(t, c, 100_000)
		}
		if n := h.passed.Load(); n != 4 {
			t.Errorf("%d dials after the repair, want a check and a lasting connection for each follower", n)
		}
	})
}

func TestElectionNeedsNoHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withoutHandshakes(t)
		c.Stop(c.Leader(1).Index)
		commitLarge(t, c, 100_000)
	})
}

func TestSnapshotNeedsNoHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := withoutHandshakes(t)
		lead := c.Leader(1)
		behind := c.Nodes[(lead.Index+1)%3].Group(1)
		behind.PauseReplication(true)
		fill(t, c, 1, "a", 500)
		if err := lead.Group(1).Snapshot(testCtx(t)); err != nil {
			t.Fatal(err)
		}
		if lead.Group(1).Status().FirstIndex < behind.Status().LastIndex+100 {
			t.Fatal("the follower needs no snapshot")
		}
		behind.PauseReplication(false)
		c.WaitEqual(1)
	})
}

// A peer that refuses the stream of a group gets no tunnel.
func TestLeaderThatCannotCommitIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, h := withoutHandshakes(t)
		h.refusing.Store(true)
		g := c.Leader(1).Group(1)
		expect := func(when string, want bool) {
			time.Sleep(11 * time.Second)
			if _, stuck := g.Stuck(); stuck != want {
				t.Errorf("%s: stuck is %v", when, stuck)
			}
		}
		expect("idle", false)
		g.Propose(make([]byte, 100_000), func(any, uint64, error) {})
		expect("without a connection", true)
		h.broken.Store(false)
		expect("after the repair", false)

		for _, n := range c.Nodes {
			c.Net.SetDelay(c.Leader(1).ID, n.ID, 20*time.Millisecond)
		}
		var again func(any, uint64, error)
		again = func(_ any, _ uint64, err error) {
			if err == nil {
				g.Propose([]byte("busy"), again)
			}
		}
		again(nil, 0, nil)
		expect("never idle", false)
	})
}
