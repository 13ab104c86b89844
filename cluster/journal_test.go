package cluster_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

func TestJournalFollowsTheLifeOfItsNode(t *testing.T) {
	clustertest.Simulate(t, testJournalFollowsTheLifeOfItsNode)
}

func testJournalFollowsTheLifeOfItsNode(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	check := func(n *cluster.Node, wantCrash bool) {
		t.Helper()
		p, err := n.Journal.Query(t.Context(), journal.Query{Client: "c"})
		crash := slices.ContainsFunc(p.Gaps, func(g journal.Gap) bool { return g.Cause == journal.GapCrash })
		if err != nil || len(p.Records) != 1 || crash != wantCrash {
			t.Errorf("got %+v, %v; want one record, and a crash: %v", p, err, wantCrash)
		}
	}
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	n.Journal.Append(&journal.Record{Kind: journal.Connected, Client: "c"})
	clustertest.Stop(t, n)

	n = clustertest.Start(t, cfg)
	check(n, false)
	n.Kill()

	n = clustertest.Start(t, cfg)
	check(n, true)
	n.Kill()

	cfg.Journal = cluster.JournalConfig{}
	n = clustertest.Start(t, cfg)
	n.Kill()
	if left, err := os.ReadDir(filepath.Join(cfg.DataDir, "journal")); err != nil || len(left) != 0 {
		t.Errorf("a node without a journal left %v: %v", left, err)
	}
}
