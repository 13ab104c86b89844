package member_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestCrashedNodeFindsTheReplacementsOfItsPeers(t *testing.T) {
	clustertest.Simulate(t, testCrashedNodeFindsTheReplacementsOfItsPeers)
}

func testCrashedNodeFindsTheReplacementsOfItsPeers(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 3, func(c *cluster.Config) {
		c.Settings.Shards, c.Membership.StableFor, c.Fatal = 1, 200*time.Millisecond, func(error) {} // removed nodes exit
	})
	last := nodes[2]
	for i, id := range []string{"n4", "n5"} {
		clustertest.StartCounted(t, clustertest.MemberConfig(t, id, last))
		var operation string
		clustertest.WaitFor(t, time.Minute, "the replacement to begin", func() string {
			op, err := last.RemoveNode(t.Context(), nodes[i].ID(), id, false)
			if operation = op.ID; err != nil {
				return err.Error()
			}
			return ""
		})
		clustertest.WaitOperation(t, last, operation, "done")
		nodes[i].Kill()
	}
	time.Sleep(10 * time.Second) // the new nodes have finished introducing themselves
	last.Kill()
	clustertest.StartCounted(t, cfgs[2])
}

func TestCrashedNodeKnowsTheNewAddressOfItsPeer(t *testing.T) {
	clustertest.Simulate(t, testCrashedNodeKnowsTheNewAddressOfItsPeer)
}

func testCrashedNodeKnowsTheNewAddressOfItsPeer(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 2, func(c *cluster.Config) { c.Settings.Shards = 1 })
	clustertest.Stop(t, nodes[1])
	cfgs[1].ClusterAddr = clustertest.FreePort(t)
	clustertest.StartCounted(t, cfgs[1])
	time.Sleep(10 * time.Second) // it has finished introducing itself
	nodes[0].Kill()
	clustertest.StartCounted(t, cfgs[0])
}

// The stored state is from before the moves, so it still lets the first node bootstrap every shard.
func TestCrashedNodeDoesNotBootstrapAShardAgain(t *testing.T) {
	clustertest.Simulate(t, testCrashedNodeDoesNotBootstrapAShardAgain)
}

func testCrashedNodeDoesNotBootstrapAShardAgain(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "a")
	cfg.Settings.Shards, cfg.Settings.Replicas = 2, 1
	a, _ := clustertest.StartCounted(t, cfg)
	clustertest.StartCounted(t, clustertest.MemberConfig(t, "b", a))
	var moved uint32
	clustertest.WaitFor(t, time.Minute, "a shard to move", func() string {
		for moved = 1; moved <= 2; moved++ {
			if a.Groups.Replica(moved) == nil {
				return ""
			}
		}
		return "a has both"
	})
	time.Sleep(time.Second) // the replica is deleted
	a.Kill()
	a = clustertest.Start(t, cfg)
	defer a.Kill()
	for range 200 {
		time.Sleep(50 * time.Millisecond)
		if r := a.Groups.Replica(moved); r != nil && r.Group.IsLeader() {
			t.Fatalf("a leads a second, empty shard %d", moved)
		}
	}
	clustertest.WaitReady(t, a)
}
