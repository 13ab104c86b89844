package gateway_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// mute is a network on which a node can be kept from reaching others.
type mute struct {
	transport.Network
	on atomic.Bool
}

func (m *mute) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if m.on.Load() {
		return nil, errors.New("the network is mute")
	}
	return m.Network.Dial(ctx, addr)
}

// TestLostKickEndsTheOldConnection_I9: a session that ends with its connection is taken over while the
// shard's leader cannot reach the old connection's node. That one finds out by itself, and leaves other
// connections alone.
func TestLostKickEndsTheOldConnection_I9(t *testing.T) {
	clustertest.Simulate(t, testLostKickEndsTheOldConnection)
}

func testLostKickEndsTheOldConnection(t *testing.T) {
	network := mute{Network: clustertest.Network(t)}
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Network = &network })
	old := clustertest.Dial(t, gateway, "dev", true, nil)
	other := clustertest.Dial(t, gateway, "other", true, nil)
	network.on.Store(true)
	store.Peers.Links.Disconnect("gateway")
	now := clustertest.Dial(t, store, "dev", true, nil)
	select {
	case <-old.Done():
	case <-time.After(10 * time.Second):
		t.Fatal("the old connection is still open")
	}
	network.on.Store(false) // until here no kick could leave
	clustertest.Publish(t, other, "x", "y", 1)
	clustertest.Publish(t, now, "x", "y", 1)
}

// TestTakeoverAcrossNodes_I9_I10: a session subscribed on one node continues
// on another with what it had, and the old connection ends.
func TestTakeoverAcrossNodes_I9_I10(t *testing.T) { clustertest.Simulate(t, testTakeoverAcrossNodes) }

func testTakeoverAcrossNodes(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, nil)
	old := clustertest.Dial(t, nodes[0], "dev", false, nil)
	clustertest.Subscribe(t, old, "c/#", 1)
	pub := clustertest.Dial(t, nodes[2], "pub", true, nil)
	defer pub.Abort()
	var in clustertest.Inbox
	now := clustertest.Dial(t, nodes[1], "dev", false, in.OnMessage)
	defer now.Abort()
	if !now.SessionPresent() {
		t.Error("session present is 0 on the second node")
	}
	select {
	case <-old.Done():
	case <-time.After(5 * time.Second):
		t.Fatal("the old connection is still open")
	}
	clustertest.Publish(t, pub, "c/1", "x", 1)
	in.WaitFor(t, "c/1=x")
}
