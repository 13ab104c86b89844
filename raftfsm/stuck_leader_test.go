package raftfsm_test

import (
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
	"github.com/hashicorp/raft"
)

// heldLayer holds back what is written to one node on a group's own streams, which large entries take.
type heldLayer struct {
	raftfsm.Layer
	to       string
	released <-chan struct{}
}

type heldConn struct {
	net.Conn
	released <-chan struct{}
	closed   chan struct{}
	once     *sync.Once
}

func (l heldLayer) Dial(node string, timeout time.Duration) (net.Conn, error) {
	c, err := l.Layer.Dial(node, timeout)
	if err != nil || node != l.to {
		return c, err
	}
	return heldConn{c, l.released, make(chan struct{}), &sync.Once{}}, nil
}

func (c heldConn) Write(b []byte) (int, error) {
	select {
	case <-c.released:
		return c.Conn.Write(b)
	case <-c.closed:
		return 0, net.ErrClosed
	}
}

func (c heldConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// laggingVoter starts three nodes of which n1 gets no large entry until released, and lacks one. It answers
// heartbeats.
func laggingVoter(t *testing.T, released <-chan struct{}) (c *raftfsmtest.Cluster, leader *raftfsmtest.Node) {
	c = raftfsmtest.NewCluster(t, raftfsmtest.Options{Group: func(_ int, cfg *raftfsm.GroupConfig) {
		cfg.Layer = heldLayer{cfg.Layer, "n1", released}
	}})
	if leader = c.Leader(1); leader.Index == 0 {
		if err := leader.Group(1).TransferLeadership(testCtx(t), "n2"); err != nil {
			t.Fatal(err)
		}
		leader = c.Leader(1)
	}
	c.MustPropose(1, []byte(strings.Repeat("large", 30_000)))
	return c, leader
}

// TestTransferToLaggingVoter asks a leader twice to hand over to a voter that lacks an entry: it refuses, and
// the group goes on.
func TestTransferToLaggingVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := make(chan struct{})
		c, leader := laggingVoter(t, released)
		defer c.Close()
		for range 2 {
			if err := leader.Group(1).TransferLeadership(testCtx(t), "n1"); !errors.Is(err, raftfsm.ErrTransferFailed) {
				t.Errorf("transfer to a voter that lags: %v", err)
			}
			c.MustPropose(1, []byte("small"))
		}
		if c.Leader(1) != leader {
			t.Error("leadership has moved")
		}
		close(released)
		c.WaitEqual(1)
		if err := leader.Group(1).TransferLeadership(testCtx(t), "n1"); err != nil {
			t.Errorf("transfer to a voter that has caught up: %v", err)
		}
		c.MustPropose(1, []byte("small"))
	})
}

// TestWedgedLeaderStartsAgain makes raft wedge as two transfers to a voter that lags do: it leads and drops
// every entry. The group goes on all the same, and that replica can lead it again. In real time, because raft
// leaves goroutines behind.
func TestWedgedLeaderStartsAgain(t *testing.T) {
	released := make(chan struct{})
	c, _ := laggingVoter(t, released)
	defer c.Close()
	var wedged *raftfsmtest.Node
	raftfsmtest.WaitFor(t, "a wedged leader", func() bool {
		wedged = c.Leader(1)
		for range 2 {
			// Raft also reports success if the leader steps down for another reason, such as a late heartbeat.
			if err := raftfsm.RaftTransfer(wedged.Group(1), "n1"); err == nil && c.Leader(1).ID == "n1" {
				t.Error("raft handed over to a voter that lags")
			}
		}
		return errors.Is(raftfsm.RaftTransfer(wedged.Group(1), "n1"), raft.ErrLeadershipTransferInProgress)
	})
	c.MustPropose(1, []byte("after the wedge"))
	close(released)
	c.WaitEqual(1)
	raftfsmtest.WaitFor(t, "the replica that was wedged leads", func() bool {
		leader := c.Leader(1)
		return leader == wedged || leader.Group(1).TransferLeadership(testCtx(t), wedged.ID) == nil && wedged.Group(1).IsLeader()
	})
	c.MustPropose(1, []byte("small"))
	c.WaitEqual(1)
}
