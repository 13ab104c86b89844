package health_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestGatewayFoundsACluster: a cluster that a gateway has formed alone says what it lacks, and serves once it
// has nodes that store.
func TestGatewayFoundsACluster(t *testing.T) { clustertest.Simulate(t, testGatewayFoundsACluster) }

func testGatewayFoundsACluster(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Roles = []string{cluster.RoleGateway}
	n1 := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n1)
	clustertest.WaitFor(t, 20*time.Second, "n1 to say that it needs a node with the role store", func() string {
		if why := strings.Join(n1.Status(t.Context()).Reasons, "\n"); !strings.Contains(why, "role store") {
			return why
		}
		return ""
	})
	n2 := clustertest.Start(t, clustertest.MemberConfig(t, "n2", n1))
	defer clustertest.Stop(t, n2)
	n3 := clustertest.Start(t, clustertest.MemberConfig(t, "n3", n1))
	defer clustertest.Stop(t, n3)
	clustertest.WaitReady(t, n1, n2, n3)
	clustertest.WaitPlaced(t, n1, 2, "n1")
}

// TestReadyOnceCaughtUp: who comes up with replicas that lack what was committed meanwhile is not ready
// before they have it.
func TestReadyOnceCaughtUp(t *testing.T) { clustertest.Simulate(t, testReadyOnceCaughtUp) }

func testReadyOnceCaughtUp(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Settings.Shards = 1
	n, reg := clustertest.StartCounted(t, cfg)
	wantReady(t, n, reg, true)
	n.ComeUpBehind(20)
	wantReady(t, n, reg, false)
	sub := clustertest.Dial(t, n, "sub", false, nil)
	for i := range 20 {
		clustertest.Subscribe(t, sub, fmt.Sprint("t/", i), 1) // an entry each
	}
	clustertest.WaitReady(t, n)
	wantReady(t, n, reg, true)
}

// wantReady looks at the check and at the metric, which dashboards and alerts use.
func wantReady(t *testing.T, n *cluster.Node, reg *prometheus.Registry, want bool) {
	t.Helper()
	checks := n.ReadyChecks()
	if i := slices.IndexFunc(checks, func(c view.Check) bool { return c.Name == "replicas" }); i < 0 || checks[i].OK != want {
		t.Errorf("the replicas have caught up: want %v, got %+v", want, checks)
	}
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "flotilla_ready" && (f.GetMetric()[0].GetGauge().GetValue() == 1) != want {
			t.Errorf("flotilla_ready: %v, want %v", f.GetMetric(), want)
		}
	}
}

// TestStatusAsksNobodyWhoWasRemoved: the address of a node that was removed may lead nowhere, or to a machine
// that is no node. No status waits for it.
func TestStatusAsksNobodyWhoWasRemoved(t *testing.T) {
	clustertest.Simulate(t, testStatusAsksNobodyWhoWasRemoved)
}

func testStatusAsksNobodyWhoWasRemoved(t *testing.T) {
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	t.Cleanup(func() { clustertest.Stop(t, n1) })
	clustertest.WaitReady(t, n1)
	cfg := clustertest.MemberConfig(t, "n2", n1)
	cfg.Roles = []string{cluster.RoleGateway}
	n2 := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n2)
	clustertest.WaitFor(t, 30*time.Second, "n2 to be a member", func() string {
		if st := clustertest.StateOf(n1, "n2"); st != "ready" {
			return st
		}
		return ""
	})
	clustertest.Stop(t, n2)
	op, err := n1.RemoveNode(t.Context(), "n2", "", false)
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n1, op.ID, "done")
	clustertest.WaitFor(t, 10*time.Second, "the link to n2 to be given up", func() string { // a link has a goroutine, and a line in flotilla_peer_link_up
		if n1.Linked("n2") {
			return "it is there"
		}
		return ""
	})
	silent, err := cfg.Network.Listen(cfg.ClusterAddr) // takes connections and says nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	var took time.Duration
	for range 3 {
		n1.Peers.Links.Disconnect("n2")
		began := time.Now()
		if nodes := n1.Status(t.Context()).Nodes; len(nodes) != 1 {
			t.Errorf("%d nodes", len(nodes))
		}
		took = max(took, time.Since(began))
	}
	if took > 900*time.Millisecond {
		t.Errorf("it took %v", took)
	}
}
