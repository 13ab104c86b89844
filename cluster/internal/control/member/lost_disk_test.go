package member_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// loseDisk kills the last of three nodes, and returns its configuration with an empty directory and without --join.
func loseDisk(t *testing.T, change func(*cluster.Config)) ([]*cluster.Node, cluster.Config) {
	nodes, cfgs := clustertest.Form(t, 3, change)
	nodes[2].Kill()
	time.Sleep(10 * time.Second) // its peers have reached their longest pause between two dials
	cfg := cfgs[2]
	cfg.DataDir, cfg.Join, cfg.BootstrapExpect, cfg.Fatal = t.TempDir(), nil, 0, func(error) {}
	return nodes[:2], cfg
}

func oneShard(c *cluster.Config) { c.Settings.Shards = 1 }

func TestMemberWithAnEmptyDirectoryStops(t *testing.T) {
	for _, name := range []string{"configured ID", "generated ID", "certificates"} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			change := oneShard
			if name == "certificates" {
				change = oneAuthority(t)
			}
			others, cfg := loseDisk(t, change)
			if name == "generated ID" {
				cfg.NodeID = ""
			}
			n := clustertest.Start(t, cfg)
			defer n.Kill()
			waitFailure(t, n, cluster.ErrIdentity)
			n.Kill()
			clustertest.WaitReady(t, others...)

			others[0].Kill()
			others[1].Kill()
			if again, err := cluster.Start(t.Context(), cfg); !errors.Is(err, cluster.ErrIdentity) {
				if err == nil {
					again.Kill()
				}
				t.Fatalf("the next start returned %v", err)
			}
			if err := os.Remove(filepath.Join(cfg.DataDir, "member-of")); err != nil {
				t.Fatal(err)
			}
			clustertest.StartCounted(t, cfg)
		})
	}
}

func TestMemberWithAnEmptyDirectoryNeverServes(t *testing.T) {
	clustertest.Simulate(t, testMemberWithAnEmptyDirectoryNeverServes)
}

func testMemberWithAnEmptyDirectoryNeverServes(t *testing.T) {
	hub, certify := transporttest.NewHub(), oneAuthority(t)
	_, cfg := loseDisk(t, func(c *cluster.Config) {
		certify(c)
		host := "192.0.2." + c.NodeID[1:]
		c.Network, c.ClusterAddr, c.JoinToken = hub.Node(host), host+":7400", "a-token-that-is-long-enough-for-a-join"
		c.Join = []string{"192.0.2.1:7400", "192.0.2.2:7400", "192.0.2.3:7400"}
	})
	hub.Partition([]string{"192.0.2.3"}, []string{"192.0.2.1", "192.0.2.2"})
	n := clustertest.Start(t, cfg)
	defer n.Kill()
	time.Sleep(1500 * time.Millisecond)
	hub.HealAll()
	waitFailure(t, n, cluster.ErrIdentity)
	time.Sleep(5 * time.Second)
	if n.Phase().Serving() {
		t.Error("the node has accepted clients")
	}
}

// startAsOldCluster starts a single node that has bootstrapped two hours ago.
func startAsOldCluster(t *testing.T, cfg cluster.Config) *cluster.Node {
	t.Helper()
	unknown := cfg
	unknown.ClusterAddr = clustertest.FreePort(t)
	n, _ := clustertest.StartCounted(t, unknown)
	clustertest.Stop(t, n)
	ident, err := form.Load(cfg.DataDir, "")
	if err == nil {
		ident.CreatedAt -= (2 * time.Hour).Milliseconds()
		err = ident.Save(cfg.DataDir)
	}
	if err != nil {
		t.Fatal(err)
	}
	n, _ = clustertest.StartCounted(t, cfg)
	return n
}

// startAsGrownCluster restarts the first node of a new cluster of two, and delays the opening of its replicas.
func startAsGrownCluster(t *testing.T, cfg cluster.Config) *cluster.Node {
	unknown := cfg
	unknown.ClusterAddr = clustertest.FreePort(t)
	n, _ := clustertest.StartCounted(t, unknown)
	clustertest.StartCounted(t, clustertest.MemberConfig(t, "second", n))
	clustertest.Stop(t, n)
	cfg.Logger = cfg.Logger.WithOptions(zap.Hooks(func(e zapcore.Entry) error {
		if e.Message == "node starting" {
			time.Sleep(2 * time.Second)
		}
		return nil
	}))
	n, _ = clustertest.StartCounted(t, cfg)
	return n
}

func TestCallsOfAnotherClusterDoNotStopOtherNodes(t *testing.T) {
	for name, start := range map[string]func(*testing.T, cluster.Config) *cluster.Node{
		"an old cluster":           startAsOldCluster,
		"a cluster that has grown": startAsGrownCluster,
		"another ID": func(t *testing.T, cfg cluster.Config) *cluster.Node {
			cfg.NodeID = "other"
			n, _ := clustertest.StartCounted(t, cfg)
			return n
		},
	} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			_, cfg := loseDisk(t, oneShard)
			n := start(t, cfg)
			time.Sleep(10 * time.Second)
			if err := n.Failure(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestMemberWithoutJoinIsWarnedOnce(t *testing.T) {
	clustertest.Simulate(t, testMemberWithoutJoinIsWarnedOnce)
}

func testMemberWithoutJoinIsWarnedOnce(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	warnings := func() int {
		time.Sleep(3 * time.Second)
		return logs.FilterMessageSnippet("join is not set").Len()
	}
	first := clustertest.MemberConfig(t, "a")
	first.Logger = zap.New(core)
	a, _ := clustertest.StartCounted(t, first)
	if got := warnings(); got != 0 {
		t.Errorf("a single node got %d warnings", got)
	}
	second := clustertest.MemberConfig(t, "b", a)
	second.Logger = first.Logger
	clustertest.StartCounted(t, second)
	if got := warnings(); got != 1 {
		t.Errorf("got %d warnings, want 1", got)
	}
}
