package gateway_test

import (
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestMessageArrivesAfterALostWakeUp(t *testing.T) {
	clustertest.Simulate(t, testMessageArrivesAfterALostWakeUp)
}

func testMessageArrivesAfterALostWakeUp(t *testing.T) {
	network := mute{Network: clustertest.Network(t)}
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Network = &network })
	var in clustertest.Inbox
	clustertest.Subscribe(t, clustertest.Dial(t, gateway, "dev", false, in.OnMessage), "cmd", 1)
	pub := clustertest.Dial(t, store, "pub", true, nil)
	clustertest.Publish(t, pub, "cmd", "1", 1)
	in.WaitFor(t, "cmd=1")
	network.on.Store(true)
	defer network.on.Store(false)
	store.Peers.Links.Disconnect("gateway")
	clustertest.Publish(t, pub, "cmd", "2", 1)
	in.WaitFor(t, "cmd=1", "cmd=2")
}

func TestIdleSessionsDoNotFetch(t *testing.T) { clustertest.Simulate(t, testIdleSessionsDoNotFetch) }

func testIdleSessionsDoNotFetch(t *testing.T) {
	const sessions, polls = 100, 10
	_, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	for i := range sessions {
		clustertest.Dial(t, gateway, strconv.Itoa(i), false, nil)
	}
	frames := func() (n uint64) {
		for _, link := range gateway.Peers.Links.Stats() {
			n += link.FramesSent
		}
		return n
	}
	before := frames()
	for i := range polls {
		gateway.Gateway.Follow(gateway.Groups.View())
		clustertest.Dial(t, gateway, "marker"+strconv.Itoa(i), true, nil) // a round trip on the same link
	}
	if sent := frames() - before; sent > sessions*polls/2 {
		t.Errorf("%d frames for %d polls with %d idle sessions", sent, polls, sessions)
	}
}
