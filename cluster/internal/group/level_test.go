package group_test

import (
	"path/filepath"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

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
