package control_test

import (
	"errors"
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
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer n1.Kill()
	clustertest.WaitReady(t, n1)
	gateway := func(id string) *cluster.Node {
		cfg := clustertest.MemberConfig(t, id, n1)
		cfg.Roles = []string{cluster.RoleGateway} // no replica of a shard depends on it
		n := clustertest.Start(t, cfg)
		clustertest.WaitReady(t, n)
		return n
	}
	n2, n3 := gateway("n2"), gateway("n3")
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
