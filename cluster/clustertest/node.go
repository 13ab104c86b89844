package clustertest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// Config is the configuration of a node alone, whose directory is dir. A fail-stop fails the test.
func Config(t testing.TB, dir string) cluster.Config {
	cfg := cluster.DefaultConfig()
	cfg.DataDir = dir
	cfg.Network = Network(t)
	cfg.ClusterAddr = FreePort(t)
	cfg.MQTTAddr = "127.0.0.1:0"
	cfg.AdminAddr = "none"
	cfg.Settings.Shards = 4
	cfg.Logger = zaptest.NewLogger(t, zaptest.Level(zapcore.InfoLevel))
	cfg.Fatal = func(err error) { t.Errorf("fail-stop: %v", err) }
	return cfg
}

// MemberConfig is the configuration of a node that joins the cluster of seeds, or founds one without them.
func MemberConfig(t testing.TB, id string, seeds ...*cluster.Node) cluster.Config {
	cfg := Config(t, t.TempDir())
	cfg.NodeID = id
	cfg.Membership.StableFor = 200 * time.Millisecond
	cfg.Drain.LBDelay = 0
	for _, n := range seeds {
		cfg.Join = append(cfg.Join, n.Addrs().Cluster)
	}
	return cfg
}

// FreePort returns a loopback address that nobody listens on, and that no outgoing connection takes. So a
// node finds it free after a restart, also while the tests of another room run.
func FreePort(t testing.TB) string {
	t.Helper()
	port, err := harness.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// Start starts a node. The caller must stop it. With -short, Start skips the test.
func Start(t testing.TB, cfg cluster.Config) *cluster.Node {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a node: skipped with -short")
	}
	cfg.Registerer = prometheus.NewRegistry() // each start needs a registry of its own
	n, err := cluster.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// StartCounted starts a node, waits until it is ready, and also returns its registry. The node is stopped
// when the test ends.
func StartCounted(t testing.TB, cfg cluster.Config) (*cluster.Node, *prometheus.Registry) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a node: skipped with -short")
	}
	reg := prometheus.NewRegistry()
	cfg.Registerer = reg
	n, err := cluster.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Stop(t, n) })
	WaitReady(t, n)
	return n, reg
}

// Form forms a cluster of n nodes in one process.
func Form(t testing.TB, n int, change func(*cluster.Config)) ([]*cluster.Node, []cluster.Config) {
	t.Helper()
	join := make([]string, n)
	for i := range join {
		join[i] = FreePort(t)
	}
	nodes, cfgs := make([]*cluster.Node, n), make([]cluster.Config, n)
	for i := range nodes {
		cfgs[i] = Config(t, t.TempDir())
		cfgs[i].NodeID = fmt.Sprintf("n%d", i+1)
		cfgs[i].ClusterAddr = join[i]
		cfgs[i].Join = join
		cfgs[i].BootstrapExpect = n
		cfgs[i].MQTTAddr = FreePort(t)
		if change != nil {
			change(&cfgs[i])
		}
		nodes[i] = Start(t, cfgs[i])
	}
	t.Cleanup(func() {
		for _, n := range nodes {
			Stop(t, n)
		}
	})
	WaitReady(t, nodes...)
	return nodes, cfgs
}

// WithGateway starts a node that stores and one that has no replica.
func WithGateway(t *testing.T, change func(*cluster.Config)) (store, gateway *cluster.Node) {
	t.Helper()
	cfg := MemberConfig(t, "store")
	change(&cfg)
	store = Start(t, cfg)
	t.Cleanup(func() { Stop(t, store) })
	WaitReady(t, store)
	own := MemberConfig(t, "gateway", store)
	own.Roles = []string{cluster.RoleGateway}
	gateway = Start(t, own)
	t.Cleanup(func() { Stop(t, gateway) })
	WaitReady(t, gateway)
	return store, gateway
}

// Stop ends a node in order.
func Stop(t testing.TB, n *cluster.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Errorf("stop %s: %v", n.ID(), err)
	}
}
