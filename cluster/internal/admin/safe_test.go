package admin_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestSafeToStopAskedOfAGateway: a node without replicas does not know who leads a shard, or knows who did.
// Its answer is that of a node that has them.
func TestSafeToStopAskedOfAGateway(t *testing.T) {
	clustertest.Simulate(t, testSafeToStopAskedOfAGateway)
}

func testSafeToStopAskedOfAGateway(t *testing.T) {
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer func() { clustertest.Stop(t, n1) }()
	clustertest.WaitReady(t, n1)
	n2 := clustertest.Start(t, clustertest.MemberConfig(t, "n2", n1))
	defer func() { clustertest.Stop(t, n2) }()
	cfg := clustertest.MemberConfig(t, "n3", n1)
	cfg.Roles = []string{cluster.RoleGateway}
	n3 := clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n3) }()
	clustertest.WaitReady(t, n2, n3)
	clustertest.WaitPlaced(t, n1, 2)
	terms := func() (out string) {
		for _, g := range n1.Status(t.Context()).Groups {
			out += fmt.Sprintf("%d:%d ", g.ID, g.Term)
		}
		return out
	}
	agree := func(when string) {
		t.Helper()
		for _, id := range []string{"n1", "n2", "n3"} {
			clustertest.WaitFor(t, 20*time.Second, when+": a moment in which no leader changes", func() string {
				before := terms()
				want, err := n1.SafeToStop(t.Context(), id)
				if err != nil {
					t.Fatal(err)
				}
				got, err := n3.SafeToStop(t.Context(), id)
				if after := terms(); after != before || strings.Contains(fmt.Sprint(want), "no reachable leader") {
					return before + "and then " + after
				}
				if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("%s: is it safe to stop %s? n3 says %v, %v; n1 says %v", when, id, got, err, want)
				}
				return ""
			})
		}
	}
	settled := func(leader string) func() string {
		return func() string {
			for _, g := range n1.Status(t.Context()).Groups {
				if g.Kind == "shard" && (g.Leader == nil || leader != "" && *g.Leader != leader) {
					return fmt.Sprintf("group %d", g.ID)
				}
			}
			return ""
		}
	}
	clustertest.WaitFor(t, 20*time.Second, "leaders", settled(""))
	agree("at first")
	for _, to := range []string{"n2", "n1"} {
		clustertest.WaitFor(t, 30*time.Second, "every shard to be led by "+to, func() string {
			for _, g := range n1.Status(t.Context()).Groups {
				if g.Kind == "shard" && (g.Leader == nil || *g.Leader != to) {
					_ = n1.TransferLeader(t.Context(), g.ID, to)
				}
			}
			return settled(to)()
		})
		agree("led by " + to)
	}
}

func TestSafeToStopDoesNotCountOnAStoppingNode(t *testing.T) {
	clustertest.Simulate(t, testSafeToStopDoesNotCountOnAStoppingNode)
}

func testSafeToStopDoesNotCountOnAStoppingNode(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards, c.Drain.Rate = 1, 1 })
	for i := range 8 { // the stop takes a second for each
		clustertest.Dial(t, nodes[0], fmt.Sprint("c", i), true, nil)
	}
	waitSafeToStop(t, nodes[2], "n2")
	var stopping sync.WaitGroup
	stopping.Go(func() { clustertest.Stop(t, nodes[0]) })
	time.Sleep(2 * time.Second)
	if state := clustertest.StateOf(nodes[2], "n1"); state != "ready" {
		t.Fatalf("n1 is already %s", state)
	}
	for _, n := range nodes {
		got, err := n.SafeToStop(t.Context(), "n2")
		if err != nil || got.Safe || !strings.Contains(fmt.Sprint(got.Reasons), "node n1 is stopping") {
			t.Errorf("%s says of n2: %v, %v", n.ID(), got, err)
		}
	}
	if _, err := nodes[2].RemoveNode(t.Context(), "n2", "", true); err == nil {
		t.Error("n2 may be removed")
	}
	stopping.Wait()
	nodes[0] = clustertest.Start(t, cfgs[0])
	waitSafeToStop(t, nodes[2], "n2")
}

func waitSafeToStop(t *testing.T, n *cluster.Node, id string) {
	t.Helper()
	clustertest.WaitFor(t, 30*time.Second, id+" to be safe to stop", func() string {
		if got, err := n.SafeToStop(t.Context(), id); err != nil || !got.Safe {
			return fmt.Sprint(got, err)
		}
		return ""
	})
}
