package member_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// oneAuthority returns a function that gives each configuration a certificate for the same cluster ID.
func oneAuthority(t *testing.T) func(*cluster.Config) {
	a, err := ca.New("c1", ca.DefaultLife)
	if err != nil {
		t.Fatal(err)
	}
	return func(cfg *cluster.Config) {
		dir := t.TempDir()
		name := cfg.NodeID
		if cfg.Ephemeral {
			name = transport.PoolIdentity(name)
		}
		issued, err := a.Issue(name, ca.NodeLife)
		if err == nil {
			err = a.SaveNode(dir, issued, false)
		}
		if err != nil {
			t.Fatal(err)
		}
		cfg.Settings.Shards, cfg.Drain.LBDelay = 1, 0
		cfg.ClusterTLSFiles = &transport.ClusterFiles{
			CA: filepath.Join(dir, ca.CertFile), Cert: filepath.Join(dir, ca.NodeCertFile), Key: filepath.Join(dir, ca.NodeKeyFile),
		}
	}
}

func waitConflict(t *testing.T, n *cluster.Node, peer string) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, n.ID()+" to report "+peer, func() string {
		s := n.Status(t.Context())
		reasons := strings.Join(s.Reasons, "; ")
		if !s.Healthy && strings.Contains(reasons, "node "+peer+" at 127.0.0.1 belongs to another bootstrap") {
			return ""
		}
		return "the reasons are: " + reasons
	})
}

func TestClustersWithDifferentMembersReportEachOther(t *testing.T) {
	clustertest.Simulate(t, testClustersWithDifferentMembersReportEachOther)
}

func testClustersWithDifferentMembersReportEachOther(t *testing.T) {
	a, b, two := twoBootstraps(t)
	clustertest.Stop(t, b)
	two.Join, two.BootstrapExpect = []string{a.Addrs().Cluster, two.ClusterAddr}, 2
	b = clustertest.Start(t, two)
	defer b.Kill()
	waitConflict(t, a, "b")
	waitConflict(t, b, "a")
}

func TestDiskOfAnEarlierBootstrapTakesNoPart(t *testing.T) {
	clustertest.Simulate(t, testDiskOfAnEarlierBootstrapTakesNoPart)
}

func testDiskOfAnEarlierBootstrapTakesNoPart(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 2, oneAuthority(t))
	for _, n := range nodes {
		n.Kill()
	}
	for i, cfg := range cfgs {
		cfg.DataDir = t.TempDir()
		nodes[i] = clustertest.Start(t, cfg)
	}
	clustertest.WaitReady(t, nodes...)
	nodes[1].Kill()
	nodes[1] = clustertest.Start(t, cfgs[1]) // the same ID, certificate and address
	defer nodes[0].Kill()
	defer nodes[1].Kill()
	waitConflict(t, nodes[0], "n2")
	waitConflict(t, nodes[1], "n1")
	if leader := nodes[1].Groups.Group(0); leader != nil && leader.Status().Leader != "" {
		t.Error("two bootstraps have elected a leader together")
	}
}

func TestInitialMembersDoNotBootstrapBesideASurvivor(t *testing.T) {
	clustertest.Simulate(t, testInitialMembersDoNotBootstrapBesideASurvivor)
}

func testInitialMembersDoNotBootstrapBesideASurvivor(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 3, oneAuthority(t))
	defer nodes[2].Kill()
	nodes[0].Kill()
	nodes[1].Kill()
	for i, cfg := range cfgs[:2] {
		cfg.DataDir, cfg.BootstrapExpect = t.TempDir(), 2
		cfg.Join, cfg.BootstrapGuard = []string{cfgs[0].ClusterAddr, cfgs[1].ClusterAddr}, []string{cfgs[2].ClusterAddr}
		nodes[i] = clustertest.Start(t, cfg)
		t.Cleanup(nodes[i].Kill)
	}
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if nodes[0].Groups.Group(0) != nil {
			t.Fatal("the empty nodes have bootstrapped a second cluster")
		}
	}
}

func TestClusterWithoutBootstrapIDGetsOne(t *testing.T) {
	clustertest.Simulate(t, testClusterWithoutBootstrapIDGetsOne)
}

func testClusterWithoutBootstrapIDGetsOne(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "a")
	n := clustertest.Start(t, cfg)
	defer n.Kill()
	clustertest.WaitReady(t, n)
	first := form.BootstrapIDOf(n.Groups.View().Settings)
	clustertest.WaitFor(t, time.Minute, "the copy in the data directory", func() string {
		if raw, _ := os.ReadFile(filepath.Join(cfg.DataDir, "bootstrap-id")); string(raw) != string(first)+"\n" {
			return "it has: " + string(raw)
		}
		return ""
	})
	unset := command.AppendSet(nil, &command.Set{Setting: form.BootstrapID("").Setting()})
	entry := command.BuildEntry(nil, &command.Header{Time: n.Now()}, command.AppendBatch(nil, &command.BatchHeader{}, unset))
	n.Groups.Group(0).Propose(entry, func(any, uint64, error) {})
	clustertest.WaitFor(t, time.Minute, "an ID that lagging members accept", func() string {
		if id := form.BootstrapIDOf(n.Groups.View().Settings); !id.Complete() || id.Conflicts(form.BootstrapIDOf(nil)) {
			return "it is " + string(id)
		}
		return ""
	})
}

func TestSingleNodeStoresItsJoinTokenOnce(t *testing.T) {
	clustertest.Simulate(t, testSingleNodeStoresItsJoinTokenOnce)
}

func testSingleNodeStoresItsJoinTokenOnce(t *testing.T) {
	const token = "a-token-that-is-long-enough-for-a-join"
	for _, revoke := range []bool{false, true} {
		cfg := clustertest.MemberConfig(t, "a")
		n := clustertest.Start(t, cfg)
		clustertest.WaitReady(t, n)
		clustertest.Stop(t, n)
		cfg.JoinToken = token
		n, _ = clustertest.StartCounted(t, cfg)
		clustertest.WaitFor(t, time.Minute, "the token", func() string {
			if len(n.Tokens()) == 0 {
				return "there is none"
			}
			return ""
		})
		if revoke {
			if err := n.RevokeToken(t.Context(), n.Tokens()[0].ID); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // several rounds of the control leader
			if got := n.Tokens(); len(got) > 0 {
				t.Errorf("the revoked token is back: %+v", got)
			}
			continue
		}
		for _, id := range []string{"b", "c"} {
			added := clustertest.MemberConfig(t, id, n)
			added.JoinToken, added.BootstrapExpect = token, 3
			clustertest.StartCounted(t, added)
		}
		clustertest.WaitPlaced(t, n, 3)
	}
}

func TestRevokedTokenInTheConfigurationStaysRevoked(t *testing.T) {
	clustertest.Simulate(t, testRevokedTokenInTheConfigurationStaysRevoked)
}

func testRevokedTokenInTheConfigurationStaysRevoked(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "a")
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	token, err := n.CreateToken(t.Context(), 1, time.Hour)
	if err == nil {
		err = n.RevokeToken(t.Context(), token.ID)
	}
	clustertest.Stop(t, n)
	if err != nil {
		t.Fatal(err)
	}
	cfg.JoinToken = token.Token
	n, _ = clustertest.StartCounted(t, cfg)
	time.Sleep(time.Second) // several rounds of the control leader
	if got := n.Tokens(); len(got) > 0 {
		t.Errorf("the revoked token is back: %+v", got)
	}
}

// twoBootstraps starts two single nodes with the same cluster ID, and returns the configuration of the second.
func twoBootstraps(t *testing.T) (a, b *cluster.Node, cfg cluster.Config) {
	certify := oneAuthority(t)
	one, two := clustertest.MemberConfig(t, "a"), clustertest.MemberConfig(t, "b")
	certify(&one)
	certify(&two)
	a, _ = clustertest.StartCounted(t, one)
	b, _ = clustertest.StartCounted(t, two)
	return a, b, two
}

func TestSingleNodeThatJoinsAnotherBootstrapExits(t *testing.T) {
	clustertest.Simulate(t, testSingleNodeThatJoinsAnotherBootstrapExits)
}

func testSingleNodeThatJoinsAnotherBootstrapExits(t *testing.T) {
	a, b, cfg := twoBootstraps(t)
	clustertest.Stop(t, b)
	cfg.Join = []string{a.Addrs().Cluster}
	cfg.Fatal = func(error) {}
	b = clustertest.Start(t, cfg)
	defer b.Kill()
	waitFailure(t, b, cluster.ErrIdentity)
}

func waitFailure(t *testing.T, n *cluster.Node, want error) {
	t.Helper()
	clustertest.WaitFor(t, 30*time.Second, n.ID()+" to exit", func() string {
		if err := n.Failure(); !errors.Is(err, want) {
			return fmt.Sprint("its error is ", err)
		}
		return ""
	})
}

func TestGatewayLeavesOnlyAClusterThatIsGone(t *testing.T) {
	clustertest.Simulate(t, testGatewayLeavesOnlyAClusterThatIsGone)
}

func testGatewayLeavesOnlyAClusterThatIsGone(t *testing.T) {
	certify := oneAuthority(t)
	nodes, cfgs := clustertest.Form(t, 2, certify)
	cfg := clustertest.MemberConfig(t, "edge", nodes...)
	cfg.Roles, cfg.Ephemeral = []string{cluster.RoleGateway}, true
	cfg.Fatal = func(error) {}
	certify(&cfg)
	gateway := clustertest.Start(t, cfg)
	defer gateway.Kill()
	clustertest.WaitReady(t, gateway)

	nodes[0].Kill()
	defer nodes[1].Kill()
	stray := cfgs[0]
	stray.DataDir, stray.Join, stray.BootstrapExpect = t.TempDir(), nil, 0
	startAsOldCluster(t, stray)
	clustertest.WaitFor(t, time.Minute, "the gateway to lose its lease", func() string {
		if gateway.Incarnation.Load() != 0 {
			return "it has one"
		}
		return ""
	})
	time.Sleep(2 * time.Second) // it checks its membership every second
	if err := gateway.Failure(); err != nil {
		t.Fatalf("a stray node has stopped the gateway: %v", err)
	}
	nodes[1].Kill()
	waitFailure(t, gateway, cluster.ErrForgotten)
}

func TestFirstNodeOfAGrownClusterRestartsWithJoin(t *testing.T) {
	clustertest.Simulate(t, testFirstNodeOfAGrownClusterRestartsWithJoin)
}

func testFirstNodeOfAGrownClusterRestartsWithJoin(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "a")
	cfg.Settings.Shards = 1
	a, _ := clustertest.StartCounted(t, cfg)
	clustertest.Stop(t, a) // the stored state now has one member
	a, _ = clustertest.StartCounted(t, cfg)
	b, _ := clustertest.StartCounted(t, clustertest.MemberConfig(t, "b", a))
	defer b.Kill()
	c, _ := clustertest.StartCounted(t, clustertest.MemberConfig(t, "c", a))
	defer c.Kill()
	clustertest.WaitPlaced(t, a, 3)
	a.Kill()
	cfg.Join = []string{b.Addrs().Cluster}
	a, _ = clustertest.StartCounted(t, cfg)
	a.Kill()
}
