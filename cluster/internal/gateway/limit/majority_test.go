package limit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestOneFullDiskStopsOnlyItsNode fills the disk of a shard's leader, and then that of a second replica.
func TestOneFullDiskStopsOnlyItsNode(t *testing.T) {
	clustertest.Simulate(t, testOneFullDiskStopsOnlyItsNode)
}

func testOneFullDiskStopsOnlyItsNode(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes")
	}
	disks, next := make([]gauges, 3), 0
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) {
		c.Limits, c.Settings.Shards, c.Settings.InboxOverflow, c.Settings.InboxMaxBytes = disks[next].config(), 1, "drop_oldest", 4<<30
		next++
	})
	first := 0
	for i, n := range nodes {
		if n.Groups.LeaderOf(1) == n.NodeID {
			first = i
		}
	}
	second := (first + 1) % 3
	full, ample := nodes[first], nodes[(first+2)%3]
	sub := clustertest.Dial(t, ample, "sub", false, nil)
	clustertest.Subscribe(t, sub, "a", 1)
	sub.Abort()
	pub := clustertest.Dial(t, ample, "pub", true, nil)
	send := func() mqtt.ReasonCode {
		return clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), Payload: []byte("x"), QoS: 1})
	}
	last := func(n *cluster.Node) uint64 { return n.Groups.Group(1).Status().LastIndex }
	until := func(what string, ok func() bool) {
		t.Helper()
		clustertest.WaitFor(t, time.Minute, what, func() string {
			if ok() {
				return ""
			}
			return fmt.Sprint("verdict ", full.Fitness().Own, ", log ", last(full), " of ", last(ample))
		})
	}
	queueLimit := func() uint64 { return ample.Groups.Replica(1).State.Settings().InboxMaxBytes }
	before := queueLimit()

	disks[first].disk.Store(1)
	until("the full node to take no clients and no entries", func() bool {
		if code := send(); code != mqtt.Success || queueLimit() < before {
			t.Fatalf("with one full disk: code %s, queue limit %d", code, queueLimit())
		}
		return full.Fitness().Own.Level == fitness.OutOfService && last(full)+50 < last(ample)
	})
	until("the lease check to give the right cause", func() bool {
		return strings.Contains(fmt.Sprint(full.ReadyChecks()), "lease while it is out of service")
	})

	disks[second].disk.Store(1)
	var held <-chan mqtt.ReasonCode
	until("the publisher to wait", func() bool {
		held = begin(t, pub, mqtt.Publish{Topic: []byte("a"), Payload: []byte("x"), QoS: 1})
		return waits(held)
	})
	missed := last(ample)
	until("the paused replica to rejoin the quorum", func() bool { return last(full) >= missed })

	disks[first].disk.Store(1 << 30)
	disks[second].disk.Store(1 << 30)
	wantAccepted(t, held)
	clustertest.WaitReady(t, nodes...)
}
