package admin_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func formSafeCluster(t *testing.T) ([]*cluster.Node, []cluster.Config) {
	nodes, cfgs := clustertest.Form(t, 3, func(c *cluster.Config) {
		c.Settings.Shards, c.Membership.StableFor = 2, 200*time.Millisecond
	})
	for _, n := range nodes {
		waitSafeToStop(t, n, n.ID())
	}
	return nodes, cfgs
}

func beginMaintenance(t *testing.T, n *cluster.Node, id string, ttl time.Duration) {
	t.Helper()
	clustertest.WaitFor(t, 30*time.Second, "the maintenance of "+id, func() string {
		if _, err := n.BeginMaintenance(t.Context(), id, ttl); err != nil {
			return err.Error()
		}
		return ""
	})
}

// wantMaintenance waits for five seconds, and then checks which node is in maintenance.
func wantMaintenance(t *testing.T, n *cluster.Node, when, want string) {
	t.Helper()
	time.Sleep(5 * time.Second)
	got := ""
	if m := n.Status(t.Context()).Maintenance; m != nil {
		got = m.Node
	}
	if got != want {
		t.Fatalf("%s, %q is in maintenance, want %q", when, got, want)
	}
}

func TestOneNodeGetsTheMaintenance(t *testing.T) {
	clustertest.Simulate(t, testOneNodeGetsTheMaintenance)
}

func testOneNodeGetsTheMaintenance(t *testing.T) {
	nodes, _ := formSafeCluster(t)
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() { _, errs[i] = n.BeginMaintenance(t.Context(), n.ID(), time.Hour) })
	}
	all.Wait()
	var winners []string
	for i, err := range errs {
		if refusal, ok := errors.AsType[*view.Refusal](err); err == nil {
			winners = append(winners, nodes[i].ID())
		} else if !ok || refusal.Code != view.CodeQuorumAtRisk {
			t.Errorf("%s: %v", nodes[i].ID(), err)
		}
	}
	if len(winners) != 1 {
		t.Fatalf("%v are in maintenance", winners)
	}
	wantMaintenance(t, nodes[0], "at first", winners[0])
	for _, n := range nodes {
		got, err := n.SafeToStop(t.Context(), n.ID())
		if own := n.ID() == winners[0]; err != nil || got.Safe != own || !own && !strings.Contains(fmt.Sprint(got), "is in maintenance") {
			t.Errorf("%s: %v, %v", n.ID(), got, err)
		}
		if n.ID() != winners[0] {
			if _, err := n.ReserveMaintenance(t.Context(), n.ID(), time.Hour); err == nil {
				t.Errorf("%s has taken the turn after an outdated check", n.ID())
			}
			if err := n.EndMaintenance(t.Context(), n.ID()); err != nil {
				t.Error(err)
			}
		}
	}
	wantMaintenance(t, nodes[0], "after the others have ended theirs", winners[0])
	if err := nodes[0].EndMaintenance(t.Context(), winners[0]); err != nil {
		t.Fatal(err)
	}
	wantMaintenance(t, nodes[0], "after its end", "")
}

func TestMaintenanceEndsAfterARestart(t *testing.T) {
	clustertest.Simulate(t, testMaintenanceEndsAfterARestart)
}

func testMaintenanceEndsAfterARestart(t *testing.T) {
	nodes, cfgs := formSafeCluster(t)
	for i, cfg := range cfgs {
		other := nodes[(i+1)%3]
		beginMaintenance(t, other, cfg.NodeID, time.Hour)
		for _, n := range nodes {
			if n.Leads() && n != nodes[i] {
				if err := clustertest.TakeLease(n, cfg.NodeID); err != nil {
					t.Fatal(err)
				}
			}
		}
		wantMaintenance(t, other, "after a lost lease", cfg.NodeID)
		clustertest.Stop(t, nodes[i])
		wantMaintenance(t, other, "while the node is down", cfg.NodeID)
		nodes[i] = clustertest.Start(t, cfg)
		clustertest.WaitReady(t, nodes[i])
		wantMaintenance(t, other, "after the restart", "")
	}
}

func TestMaintenanceExpires(t *testing.T) { clustertest.Simulate(t, testMaintenanceExpires) }

func testMaintenanceExpires(t *testing.T) {
	nodes, _ := formSafeCluster(t)
	beginMaintenance(t, nodes[0], "n3", 8*time.Second)
	wantMaintenance(t, nodes[0], "within its time", "n3")
	beginMaintenance(t, nodes[0], "n3", 8*time.Second)
	wantMaintenance(t, nodes[0], "after a renewal", "n3")
	nodes[2].Kill()
	wantMaintenance(t, nodes[0], "after its time", "")
	if _, err := nodes[0].BeginMaintenance(t.Context(), "n2", time.Hour); err == nil {
		t.Error("n2 may stop while n3 is down")
	}
}

func TestDeadNodeInMaintenanceCanBeReplaced(t *testing.T) {
	clustertest.Simulate(t, testDeadNodeInMaintenanceCanBeReplaced)
}

func testDeadNodeInMaintenanceCanBeReplaced(t *testing.T) {
	nodes, _ := formSafeCluster(t)
	beginMaintenance(t, nodes[0], "n3", time.Hour)
	nodes[2].Kill()
	clustertest.StartCounted(t, clustertest.MemberConfig(t, "n4", nodes[0]))
	var op view.Operation
	clustertest.WaitFor(t, time.Minute, "the replacement to begin", func() (why string) {
		var err error
		if op, err = nodes[0].RemoveNode(t.Context(), "n3", "n4", false); err != nil {
			why = err.Error()
		}
		return why
	})
	clustertest.WaitOperation(t, nodes[0], op.ID, view.OperationDone)
	wantMaintenance(t, nodes[0], "after the replacement", "")
}
