package control_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestRemovalLeavesTheControlGroupAMajority_I26: of three voters one is down. Without the second the first
// would be one of two, and nobody would have a lease any more: the removal is refused, and the cluster goes
// on.
func TestRemovalLeavesTheControlGroupAMajority_I26(t *testing.T) {
	clustertest.Simulate(t, testRemovalLeavesTheControlGroupAMajority)
}

func testRemovalLeavesTheControlGroupAMajority(t *testing.T) {
	first := clustertest.MemberConfig(t, "n1")
	first.Settings.Shards, first.Settings.Replicas = 1, 1 // no shard depends on the other nodes
	n1 := clustertest.Start(t, first)
	defer n1.Kill()
	clustertest.WaitReady(t, n1)
	join := func(id string) *cluster.Node {
		n := clustertest.Start(t, clustertest.MemberConfig(t, id, n1))
		clustertest.WaitReady(t, n)
		return n
	}
	n2, n3 := join("n2"), join("n3")
	defer n2.Kill()
	defer n3.Kill()
	clustertest.WaitFor(t, 30*time.Second, "three voters of the control group", func() string {
		if n1.ControlVoters() != 3 {
			return "there are fewer"
		}
		return ""
	})
	n3.Kill()
	clustertest.WaitFor(t, 20*time.Second, "n3 to be down", func() string {
		if is := clustertest.StateOf(n1, "n3"); is != "down" {
			return is
		}
		return ""
	})
	var g *view.Refusal
	if _, err := n1.RemoveNode(t.Context(), "n2", "", false); !errors.As(err, &g) || g.Code != view.CodeQuorumAtRisk {
		t.Errorf("the removal of n2: %v", err)
	}
	if err := n1.UndrainNode(t.Context(), "n1"); err != nil {
		t.Errorf("the control group decides nothing any more: %v", err)
	}
}

// TestGatewaysGiveUpTheirVotes_I35: gateway-only initial members vote at first, because older versions expect
// that. They give their votes and the leadership up, and the only store then decides without them.
func TestGatewaysGiveUpTheirVotes_I35(t *testing.T) {
	clustertest.Simulate(t, testGatewaysGiveUpTheirVotes)
}

func testGatewaysGiveUpTheirVotes(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) {
		c.Settings.Shards = 1
		if c.NodeID != "n3" {
			c.Roles = []string{cluster.RoleGateway}
		}
	})
	store := nodes[2]
	clustertest.WaitFor(t, 30*time.Second, "the store to be the only voter", func() string {
		if store.ControlVoters() != 1 || !store.Groups.Group(0).IsLeader() {
			return fmt.Sprint(store.Groups.Group(0).Members())
		}
		return ""
	})
	nodes[0].Kill()
	nodes[1].Kill()
	if _, err := store.RemoveNode(t.Context(), "n1", "", false); err != nil {
		t.Errorf("without the gateways: %v", err)
	}
}
