package member_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const upgradeAdvice = "stop all nodes, or finalize 0.6.0 first"

// directoriesAt prepares three members that have stated a level, and whose node.json has the level saved.
func directoriesAt(t *testing.T, stated, saved uint32) []local.Config {
	cfgs, list := make([]local.Config, 3), &form.Agreement{ClusterID: "c1"}
	for i := range cfgs {
		cfgs[i] = clustertest.MemberConfig(t, fmt.Sprintf("n%d", i+1))
		cfgs[i].Settings.Shards = 1
		list.Members = append(list.Members,
			form.Member{ID: cfgs[i].NodeID, Addr: cfgs[i].ClusterAddr, Roles: cfgs[i].Roles, FeatureLevel: stated})
	}
	for i := range cfgs {
		ident, err := form.Load(cfgs[i].DataDir, cfgs[i].NodeID)
		if err != nil {
			t.Fatal(err)
		}
		ident.Agreed, ident.Formed, ident.FeatureLevel = list, true, saved
		if err := ident.Save(cfgs[i].DataDir); err != nil {
			t.Fatal(err)
		}
	}
	return cfgs
}

func startUntilCleanup(t *testing.T, cfg *local.Config) *cluster.Node {
	n := clustertest.Start(t, *cfg)
	t.Cleanup(func() { clustertest.Stop(t, n) })
	return n
}

// portWithoutLevel opens the cluster port of a node whose preamble states no level, as in the releases up to 0.6.0.
// It dials only the node called.
func portWithoutLevel(t *testing.T, own, called *local.Config) *transport.ClusterPort {
	port, err := transport.OpenClusterPort(transport.ClusterConfig{
		Network: own.Network, Addr: own.ClusterAddr, NodeID: own.NodeID, ClusterID: func() string { return "c1" },
		Resolve: func(string) (string, bool) { return called.ClusterAddr, true },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = port.Close() })
	return port
}

func dialN1(t *testing.T, port *transport.ClusterPort, kind transport.Kind) error {
	conn, _, err := port.DialPeer(t.Context(), "n1", kind)
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func TestOldDataAcceptsOnlyUpgradedPeers(t *testing.T) {
	for name, saved := range map[string]uint32{"0.3.0 saves no level": 0, "0.5.0": 24} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			cfgs := directoriesAt(t, 0, saved)
			n1, old := startUntilCleanup(t, &cfgs[0]), portWithoutLevel(t, &cfgs[2], &cfgs[0])
			expectRefusal := func(when string) {
				for _, kind := range []transport.Kind{transport.KindJoin, transport.KindRaft, transport.KindPeer} {
					if err := dialN1(t, old, kind); !errors.Is(err, transport.ErrRefused) || !strings.Contains(err.Error(), upgradeAdvice) {
						t.Fatalf("%s, a %s connection of the old node: %v", when, kind, err)
					}
				}
			}
			time.Sleep(10 * time.Second)
			expectRefusal("before the level is raised")
			if why := n1.WaitsFor(); !strings.Contains(why, "1 of 3") || !strings.Contains(why, upgradeAdvice) {
				t.Errorf("n1 waits with %q", why)
			}

			clustertest.WaitReady(t, n1, startUntilCleanup(t, &cfgs[1]))
			if level := n1.Groups.View().FeatureLevel; level != local.KnownFeatureLevel {
				t.Errorf("two upgraded nodes of three serve at level %d", level)
			}
			expectRefusal("after the level is raised")

			if err := old.Close(); err != nil {
				t.Fatal(err)
			}
			clustertest.WaitReady(t, startUntilCleanup(t, &cfgs[2]))
		})
	}
}

func TestLevelOfTheLatestReleaseAcceptsItsPreamble(t *testing.T) {
	for name, saved := range map[string]uint32{"a new cluster": 0, "a restart": 25} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			cfgs := directoriesAt(t, 25, saved)
			n1 := startUntilCleanup(t, &cfgs[0])
			clustertest.WaitReady(t, n1, startUntilCleanup(t, &cfgs[1]))
			if level := n1.Groups.View().FeatureLevel; level != 25 {
				t.Errorf("the level is %d although n3 supports only 25", level)
			}
			if err := dialN1(t, portWithoutLevel(t, &cfgs[2], &cfgs[0]), transport.KindPeer); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestOldDataRefusesTheHold(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		cfg := directoriesAt(t, 0, 24)[0]
		cfg.HoldFeatureLevel = true
		n, err := cluster.Start(t.Context(), cfg)
		if err == nil {
			clustertest.Stop(t, n)
		}
		if !errors.Is(err, local.ErrConfig) || !strings.Contains(err.Error(), "hold_feature_level") {
			t.Errorf("the start returns %v", err)
		}
	})
}
