package admin_test

import (
	"errors"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestRetainedWithoutALeader: that a shard has no leader is no fault of the node that was asked, and is
// called by its name.
func TestRetainedWithoutALeader(t *testing.T) { clustertest.Simulate(t, testRetainedWithoutALeader) }

func testRetainedWithoutALeader(t *testing.T) {
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer clustertest.Stop(t, n1)
	clustertest.WaitReady(t, n1)
	cfg := clustertest.MemberConfig(t, "n2", n1)
	cfg.Roles = []string{cluster.RoleGateway}
	n2 := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n2)
	clustertest.WaitReady(t, n2)
	clustertest.Stop(t, n1)
	if _, err := n2.RetainedList(t.Context(), view.Query{Filter: "#", Limit: 10, Stale: true}); !errors.Is(err, cluster.ErrNoLeader) {
		t.Errorf("a shard whose leader does not answer: %v", err)
	}
}
