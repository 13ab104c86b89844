package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestControlLeaderThatStopsIsGone_I27: the node that leads the control group is stopped, and hands that over
// last. It tells the next leader that it is gone: each SUBSCRIBE would wait for it until its lease had ended.
func TestControlLeaderThatStopsIsGone_I27(t *testing.T) {
	clustertest.Simulate(t, testControlLeaderThatStopsIsGone)
}

func testControlLeaderThatStopsIsGone(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards, c.Drain.LBDelay = 1, 0 })
	clustertest.WaitReady(t, nodes...)
	var leader, other *cluster.Node
	clustertest.WaitFor(t, 10*time.Second, "the control group to be led", func() string {
		g := nodes[0].Status(t.Context()).Groups
		if len(g) == 0 || g[0].Leader == nil {
			return "it is not"
		}
		for _, n := range nodes {
			if n.ID() == *g[0].Leader {
				leader = n
			} else {
				other = n
			}
		}
		return ""
	})
	clustertest.Stop(t, leader)
	clustertest.WaitFor(t, 2*time.Second, "the node to be down", func() string {
		if is := clustertest.StateOf(other, leader.ID()); is != "down" {
			return is
		}
		return ""
	})
}

// TestNodeThatStopsHandsOverWhatItGotMeanwhile_I27: while a node that stops sends its clients away it may be
// elected. Nobody waits for another election when it ends.
func TestNodeThatStopsHandsOverWhatItGotMeanwhile_I27(t *testing.T) {
	clustertest.Simulate(t, testNodeThatStopsHandsOverWhatItGotMeanwhile)
}

func testNodeThatStopsHandsOverWhatItGotMeanwhile(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) {
		c.Settings.Shards, c.Lease.LostAfter, c.Drain.Rate, c.Raft.Heartbeat = 2, 15*time.Second, 1, 4*time.Second
	})
	last := nodes[2]
	for i := range 3 { // one a second goes
		clustertest.Dial(t, last, fmt.Sprint("c", i), true, nil)
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		_ = last.Stop(t.Context())
	}()
	clustertest.WaitFor(t, 10*time.Second, "the node to be elected again", func() string {
		if err := nodes[0].TransferLeader(t.Context(), 1, "n3"); err != nil {
			return err.Error()
		}
		if len(last.Groups.LedShards()) == 0 {
			return "it leads nothing"
		}
		return ""
	})
	<-over
	clustertest.WaitFor(t, 3*time.Second, "every shard to be led, without an election", func() string {
		if sum := len(nodes[0].Groups.LedShards()) + len(nodes[1].Groups.LedShards()); sum < 2 {
			return fmt.Sprint(sum, " are")
		}
		return ""
	})
}
