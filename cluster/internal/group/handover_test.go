package group

import (
	"context"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// TestHandOverPassesWhoIsCutOff: the leader whose replica is taken away finds the one of the others that
// answers, also while one that does not answer counts as up.
func TestHandOverPassesWhoIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, first, second := ledGroup(t)
		defer c.Close()
		c.Net.Cut(l.gs.NodeID, first.ID)
		c.Net.Cut(first.ID, l.gs.NodeID)
		raftfsmtest.WaitFor(t, "the other one to lead", func() bool {
			_ = l.handOver(t.Context(), []string{first.ID, second.ID})
			return second.Group(1).IsLeader()
		})
	})
}

// TestHandOverPassesWhoLags: a group takes nothing while the next leader catches up, so the one of the others
// that has is asked first.
func TestHandOverPassesWhoLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, first, second := ledGroup(t)
		defer c.Close()
		c.Net.Isolate(first.ID, c.IDs(), true)
		for range 5 * CaughtUpLag {
			c.MustPropose(1, make([]byte, 32<<10))
		}
		first.Disk.SetDelay(80 * time.Millisecond)
		c.Net.Isolate(first.ID, c.IDs(), false)
		raftfsmtest.WaitFor(t, "it to answer again", func() bool {
			return slices.ContainsFunc(l.group.Status().Peers, func(p raftfsm.PeerStatus) bool {
				return p.ID == first.ID && time.Since(p.LastContact) < 100*time.Millisecond && p.LagEntries > CaughtUpLag
			})
		})
		if err := l.handOver(t.Context(), []string{first.ID, second.ID}); err != nil {
			t.Error(err)
		}
		raftfsmtest.WaitFor(t, "the other one to lead", second.Group(1).IsLeader)
	})
}

// ledGroup is a group of three nodes that are all up, with the node that leads it and the other two.
func ledGroup(t *testing.T) (c *raftfsmtest.Cluster, l *Lead, first, second *raftfsmtest.Node) {
	t.Helper()
	c = raftfsmtest.NewCluster(t, raftfsmtest.Options{})
	leader := c.Leader(1)
	node := &local.Node{NodeID: leader.ID, Log: zap.NewNop(), Cfg: local.DefaultConfig(), Ctx: t.Context()}
	gs := New(node, &ask.Peers{Node: node}, nil, nil, nil)
	if err := gs.ControlState.Load(statetest.NewMemStore()); err != nil {
		t.Fatal(err)
	}
	var up []byte
	for _, id := range c.IDs() {
		up = command.AppendNodeUp(up, &command.NodeUp{Node: command.Node{ID: id}})
	}
	entry := command.BuildEntry(nil, &command.Header{Time: 1}, command.AppendBatch(nil, &command.BatchHeader{}, up))
	if _, err := gs.ControlState.Apply(1, entry); err != nil {
		t.Fatal(err)
	}
	return c, &Lead{gs: gs, Shard: 1, group: leader.Group(1)}, c.Nodes[(leader.Index+1)%3], c.Nodes[(leader.Index+2)%3]
}

// TestStopPassesWhoIsCutOff_I27: a node that stops while another one has just lost its power, and counts as
// up, gives its groups to the third.
func TestStopPassesWhoIsCutOff_I27(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, gone, third := ledGroup(t)
		defer c.Close()
		gs := l.gs
		gs.peers.Links = peer.NewNode(gs.NodeID, func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, far) }()
			return near, nil
		}, nil, nil, peer.Options{DeadAfter: time.Hour})
		defer gs.peers.Links.Close()
		for _, to := range []*raftfsmtest.Node{gone, third} {
			_ = gs.peers.Links.Send(to.ID, peer.KindQuery, nil)
		}
		c.Net.Isolate(gone.ID, c.IDs(), true)
		raftfsmtest.WaitFor(t, "some heartbeats to be missed, while nothing is written", func() bool {
			return slices.ContainsFunc(l.group.Status().Peers, func(p raftfsm.PeerStatus) bool {
				return p.ID == gone.ID && time.Since(p.LastContact) > time.Second
			})
		})
		gs.replicas[1].Store(&Replica{ID: 1, Group: l.group})
		gs.HandOver(t.Context())
		if l.group.IsLeader() {
			t.Fatalf("%s leads still", gs.NodeID)
		}
		raftfsmtest.WaitFor(t, "the third to lead", third.Group(1).IsLeader)
	})
}
