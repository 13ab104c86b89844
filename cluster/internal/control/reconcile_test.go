package control_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestPlacementAfterALostNewcomer_I27: a replica whose node is lost before the replica had a vote is taken
// out of the placement. Nothing waits for its vote: else no replica would be rebuilt, and no node could be
// removed.
func TestPlacementAfterALostNewcomer_I27(t *testing.T) {
	clustertest.Simulate(t, testPlacementAfterALostNewcomer)
}

func testPlacementAfterALostNewcomer(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Settings.Replicas, cfg.Membership.ReplaceAfter = 1, time.Second
	n1 := clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n1) }()
	clustertest.WaitReady(t, n1)
	own := clustertest.MemberConfig(t, "n2", n1)
	own.Roles = []string{"gateway"} // nothing is placed on it before it is down
	n2 := clustertest.Start(t, own)
	clustertest.WaitReady(t, n2)
	clustertest.Stop(t, n2)
	if err := clustertest.Place(t.Context(), n1, 1, "n1", "n2"); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, 15*time.Second, "the placement without n2", func() string {
		if on := n1.Groups.View().Placement[1]; !slices.Equal(on, []string{"n1"}) {
			return fmt.Sprint(on)
		}
		return ""
	})
}

// TestLeadershipsAreSpread_I28: after a rolling restart one node may lead every shard. The control leader
// gives some of them to the others.
func TestLeadershipsAreSpread_I28(t *testing.T) { clustertest.Simulate(t, testLeadershipsAreSpread) }

func testLeadershipsAreSpread(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards = 3 })
	led := func() map[string]int {
		n := map[string]int{}
		for _, g := range nodes[0].Status(t.Context()).Groups {
			if g.ID != 0 && g.Leader != nil {
				n[*g.Leader]++
			}
		}
		return n
	}
	for shard := uint32(1); shard <= 3; shard++ {
		clustertest.WaitFor(t, 10*time.Second, "n1 to lead", func() string {
			if err := nodes[0].TransferLeader(t.Context(), shard, "n1"); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	clustertest.WaitFor(t, 20*time.Second, "one leadership for each node", func() string {
		if n := led(); len(n) < 3 {
			return fmt.Sprint(n)
		}
		return ""
	})
}

// TestNodeThatStopsIsGivenNoLeadership_I27: a node that stops hands its leaderships over, and then sends its
// clients away, which may take minutes. Who gives it some back meanwhile has them end with its process, as by
// a crash.
func TestNodeThatStopsIsGivenNoLeadership_I27(t *testing.T) {
	clustertest.Simulate(t, testNodeThatStopsIsGivenNoLeadership)
}

func testNodeThatStopsIsGivenNoLeadership(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards, c.Drain.Rate = 6, 1 })
	last := nodes[2]
	for i := range 10 { // one a second goes
		clustertest.Dial(t, last, fmt.Sprint("c", i), true, nil)
	}
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		defer close(over)
		_ = last.Stop(ctx)
	}()
	defer func() { cancel(); <-over }()
	clustertest.WaitFor(t, 10*time.Second, "the node to hand over", func() string {
		if n := len(last.Groups.LedShards()); n > 0 {
			return fmt.Sprint("it leads ", n)
		}
		return ""
	})
	for range 2 {
		clustertest.WaitFor(t, 10*time.Second, "a look at the leaderships", func() string {
			if !nodes[0].SpreadLeaders(t.Context()) && !nodes[1].SpreadLeaders(t.Context()) {
				return "nobody leads the control group"
			}
			return ""
		})
		clustertest.WaitFor(t, 10*time.Second, "every shard to be led", func() string {
			if sum := len(nodes[0].Groups.LedShards()) + len(nodes[1].Groups.LedShards()) + len(last.Groups.LedShards()); sum < 6 {
				return fmt.Sprint(sum, " are")
			}
			return ""
		})
		if n := len(last.Groups.LedShards()); n > 0 {
			t.Fatalf("it leads %d shards again", n)
		}
	}
}
