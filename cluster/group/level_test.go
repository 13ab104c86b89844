package group_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/form"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestJournalKeepsTheLevelBeforeTheControlLogIsReplayed(t *testing.T) {
	clustertest.Simulate(t, testJournalKeepsTheLevelBeforeTheControlLogIsReplayed)
}

func testJournalKeepsTheLevelBeforeTheControlLogIsReplayed(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 2, func(c *cluster.Config) {
		c.Settings.Shards = 1
		agreeOnLevel(t, c, local.FeatureGuarantees-1) // the control group stores this level with its members
	})
	var ident *form.Identity
	clustertest.WaitFor(t, time.Minute, "the level in node.json", func() string {
		if ident, _ = form.Load(cfgs[0].DataDir, ""); ident == nil || ident.FeatureLevel != local.KnownFeatureLevel {
			return "it is missing"
		}
		return ""
	})
	for _, n := range nodes {
		n.Kill()
	}
	for want, level := range []uint32{local.FeatureGuarantees - 1, local.FeatureGuarantees} {
		ident.FeatureLevel = level
		if err := ident.Save(cfgs[0].DataDir); err != nil {
			t.Fatal(err)
		}
		n := clustertest.Start(t, cfgs[0]) // without a quorum, it replays nothing
		clustertest.WaitFor(t, time.Minute, "the shard", func() string {
			if n.Groups.Replica(1) == nil {
				return "it is not open"
			}
			return ""
		})
		n.Journal.Append(&journal.Record{Kind: journal.Unwatched, Client: "c"})
		page, err := n.Journal.Query(t.Context(), journal.Query{Kinds: journal.TallyKinds})
		if n.Kill(); err != nil || len(page.Records) != want {
			t.Errorf("level %d: %d tallies, want %d: %v", level, len(page.Records), want, err)
		}
	}
}

// agreeOnLevel makes two nodes bootstrap their cluster at a feature level, which rises when both have registered.
func agreeOnLevel(t *testing.T, c *cluster.Config, level uint32) {
	ident, err := form.Load(c.DataDir, c.NodeID)
	if err != nil {
		t.Fatal(err)
	}
	ident.Formed, ident.Agreed = true, &form.Agreement{ClusterID: "c1", Members: []form.Member{
		{ID: "n1", Addr: c.Join[0], Roles: c.Roles, FeatureLevel: level},
		{ID: "n2", Addr: c.Join[1], Roles: c.Roles, FeatureLevel: level},
	}}
	if err := ident.Save(c.DataDir); err != nil {
		t.Fatal(err)
	}
}

func TestLargeValuesGoToBlobFilesAndOlderVersionsAreStopped(t *testing.T) {
	clustertest.Simulate(t, testLargeValuesGoToBlobFilesAndOlderVersionsAreStopped)
}

func testLargeValuesGoToBlobFilesAndOlderVersionsAreStopped(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 1, func(c *cluster.Config) { c.Settings.Shards = 1 })
	pub := clustertest.Dial(t, nodes[0], "pub", true, nil)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), Payload: make([]byte, 4096), QoS: 1, Retain: true})
	if err := nodes[0].Groups.Replica(1).Group.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if files, err := filepath.Glob(filepath.Join(cfgs[0].DataDir, "state", "*.blob")); len(files) == 0 {
		t.Errorf("no blob file: %v", err)
	}
	if ident, err := form.Load(cfgs[0].DataDir, ""); err != nil || ident.Format != form.FormatFinalized {
		t.Errorf("node.json is %+v, want format %d: %v", ident, form.FormatFinalized, err)
	}
}
