package member_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/ca"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/form"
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
		issued, err := a.Issue(cfg.NodeID, ca.NodeLife)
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
	certify := oneAuthority(t)
	one, two := clustertest.MemberConfig(t, "a"), clustertest.MemberConfig(t, "b")
	certify(&one)
	certify(&two)
	a, b := clustertest.Start(t, one), clustertest.Start(t, two)
	defer a.Kill()
	clustertest.WaitReady(t, a, b)
	clustertest.Stop(t, b)
	two.Join, two.BootstrapExpect = []string{one.ClusterAddr, two.ClusterAddr}, 2
	b = clustertest.Start(t, two)
	defer b.Kill()
	waitConflict(t, a, "b")
	waitConflict(t, b, "a")
}

func TestDiskOfAnEarlierBootstrapTakesNoPart(t *testing.T) {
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

func TestClusterWithoutBootstrapIDGetsOne(t *testing.T) {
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
