package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// Format 16 (feature level 22) has added the sites and epochs in Raft configurations, the file promotions, and a
// number of replicas that changes.
const sitesSample = "testdata/v16"

// twoSites prepares n1 and n2 in zone a, and n3 and n4 in zone b.
func twoSites(t *testing.T, addrs []string, flags ...string) *operator {
	t.Helper()
	a, b := []string{"--zone", "a"}, []string{"--zone", "b"}
	return &operator{c: harness.New(t, harness.Options{
		Nodes: 4, ClusterAddrs: addrs, NodeFlags: [][]string{a, a, b, b}, Flags: append(flags, "--set", "settings.shards=2"),
	})}
}

func siteAddrs() []string {
	return []string{"127.71.1.1:7471", "127.71.1.2:7471", "127.71.1.3:7471", "127.71.1.4:7471"}
}

func (o *operator) awaitProtected(t *testing.T) {
	t.Helper()
	o.run(t, "site", "status", "--wait", "100s")
}

func (o *operator) expectLayout(t *testing.T, replicas, sites, leaderZones string) {
	t.Helper()
	export := o.run(t, "export")
	for key, want := range map[string]string{"replicas": replicas, "sites": sites, "placement.leader_zones": leaderZones} {
		if got := strings.TrimSpace(o.run(t, "settings", "get", key)); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
		if strings.Contains(export, key) {
			t.Errorf("the export has %s", key)
		}
	}
}

func expectSiteMessages(t *testing.T, n *harness.Node) {
	t.Helper()
	got := connect(t, n, "site-reader").wait(t, 2)
	if text := fmt.Sprintf("%s %s", got[0].Payload, got[1].Payload); text != "protected alone" {
		t.Errorf("the session has %q", text)
	}
}

// TestSitesSampleIsWritten writes the folder that FLOTILLA_RELEASED names: see doc.go.
func TestSitesSampleIsWritten(t *testing.T) {
	dir, o := writes(t), twoSites(t, siteAddrs(), "--set", "raft.snapshot_after=16KiB")
	o.c.StartAll(t)
	o.run(t, "settings", "set", "sites", "a,b")
	o.run(t, "settings", "set", "placement.leader_zones", "b")
	o.awaitProtected(t)
	b := o.c.Nodes[2]
	reader := connect(t, b, "site-reader")
	reader.subscribe(t, "site", 2)
	check(t, reader.Close())
	connect(t, b, "before").publish(t, message("site", "protected", 2))
	forceSnapshots(t, o)
	check(t, harness.KillAll(o.c.Nodes[:2]...))
	o.at(b).run(t, "site", "promote", "b", "--yes")
	b.WaitReady(t)
	connect(t, b, "after").publish(t, message("site", "alone", 2))
	o.c.StartAll(t)
	o.awaitProtected(t)
	o.run(t, "cluster", "backup", absolute(t, dir, "cluster.backup"))
	o.c.KillAll(t)
	check(t, pack(filepath.Join(dir, "cluster.tar.gz"), o.c.Dir, "n1", "n2", "n3", "n4"))
}

func TestStoredSitesOpen(t *testing.T) {
	harness.Long(t)
	t.Parallel() // the subtests share siteAddrs, so they run one after the other
	t.Run("with a site missing", promoteStoredSite)
	t.Run("with a node missing", func(t *testing.T) {
		o := twoSites(t, siteAddrs())
		unpack(t, filepath.Join(sitesSample, "cluster.tar.gz"), o.c.Dir)
		late := startWithoutLast(t, o, cluster.KnownFeatureLevel)
		late.Start(t)
		awaitUpgraded(t, o)
		expectSiteMessages(t, late)
	})
}

// promoteStoredSite starts only one site, whose promotion then depends on the stored sites and epochs.
func promoteStoredSite(t *testing.T) {
	o := twoSites(t, siteAddrs())
	unpack(t, filepath.Join(sitesSample, "cluster.tar.gz"), o.c.Dir)
	a := o.c.Nodes[0]
	check(t, a.Launch())
	check(t, o.c.Nodes[1].Launch())
	harness.WaitSlowly(t, patience, "the promotion", func(context.Context) error {
		if code, out := o.try(t, "site", "promote", "a", "--yes"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
	a.WaitReady(t)
	expectSiteMessages(t, a)
	o.expectLayout(t, "4", "a,b", "b")
	stored, err := os.ReadFile(filepath.Join(a.DataDir, "promotions"))
	check(t, err)
	if h, err := quorum.ParseHistory(strings.TrimSpace(string(stored))); err != nil || h.At(0) != "b" || h.At(1) != "a" {
		t.Errorf("the promotions are %q, want b and then a: %v", stored, err)
	}
	o.c.StartAll(t)
	o.awaitProtected(t)
	awaitUpgraded(t, o)
}

// TestRestoreKeepsTheLayout restores two sites into a single node, and that node's backup into two sites.
func TestRestoreKeepsTheLayout(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	plain := &operator{c: harness.Start(t, harness.Options{Flags: []string{"--set", "settings.shards=2"}})}
	plain.run(t, "cluster", "restore", absolute(t, sitesSample, "cluster.backup"))
	plain.expectLayout(t, "3", "-", "-")
	backup := filepath.Join(t.TempDir(), "plain.backup")
	plain.run(t, "cluster", "backup", backup)

	o := twoSites(t, nil, "--set", "settings.sites=a,b")
	o.c.StartAll(t)
	o.awaitProtected(t)
	o.run(t, "cluster", "restore", backup)
	o.expectLayout(t, "4", "a,b", "-")
	o.awaitProtected(t)
	o.c.Nodes[3].WaitReady(t)
	expectSiteMessages(t, o.c.Nodes[3])
}
