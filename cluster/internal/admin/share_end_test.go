package admin_test

import (
	"errors"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestLaggingReplicaDoesNotHideAQueue(t *testing.T) {
	clustertest.Simulate(t, testLaggingReplicaDoesNotHideAQueue)
}

func testLaggingReplicaDoesNotHideAQueue(t *testing.T) {
	ctx := t.Context()
	stores, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Roles, c.Settings.Shards = []string{cluster.RoleStore}, 1 })
	cfg := clustertest.MemberConfig(t, "gateway", stores...)
	cfg.Roles = []string{cluster.RoleGateway}
	n := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	lagging := stores[0]
	if lagging.Groups.Group(1).IsLeader() {
		lagging = stores[1]
	}
	replica := lagging.Groups.Group(1)
	replica.PauseReplication(true)
	if _, err := n.DeclareQueue(ctx, view.NewQueue{Name: "deleted", Filter: "t"}); err != nil {
		t.Fatal(err)
	}
	// The next request goes to a replica that gets the queue two seconds later.
	n.Groups.Hint(1, lagging.NodeID)
	defer time.AfterFunc(2*time.Second, func() { replica.PauseReplication(false) }).Stop()
	if err := n.EndShare(ctx, "deleted", "t"); err != nil {
		t.Errorf("delete: %v", err)
	}
	if err := n.EndShare(ctx, "deleted", "t"); !errors.Is(err, view.ErrNotFound) {
		t.Errorf("delete again: %v", err)
	}
}
