package control_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestCancelledRemovalKeepsTheDrain: a node that an operator drained is drained until he takes that back,
// whatever else was begun with it meanwhile.
func TestCancelledRemovalKeepsTheDrain(t *testing.T) {
	clustertest.Simulate(t, testCancelledRemovalKeepsTheDrain)
}

func testCancelledRemovalKeepsTheDrain(t *testing.T) {
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer clustertest.Stop(t, n1)
	clustertest.WaitReady(t, n1)
	n2 := clustertest.Start(t, clustertest.MemberConfig(t, "n2", n1))
	defer clustertest.Stop(t, n2)
	clustertest.WaitReady(t, n2)
	clustertest.WaitPlaced(t, n1, 2)

	ctx := t.Context()
	waitDrained := func() {
		t.Helper()
		clustertest.WaitFor(t, 30*time.Second, "n2 to be drained", func() string {
			if is := clustertest.StateOf(n1, "n2"); is != "drained" {
				return is
			}
			return ""
		})
	}
	removeAndCancel := func() {
		t.Helper()
		op, err := n1.RemoveNode(ctx, "n2", "", false)
		if err != nil {
			t.Fatal(err)
		}
		if op, err = n1.CancelOperation(ctx, op.ID); err != nil || op.State != "cancelled" {
			t.Fatalf("the removal is %+v, error %v", op, err)
		}
	}
	if _, err := n1.DrainNode(ctx, "n2", 0, false); err != nil {
		t.Fatal(err)
	}
	waitDrained()
	removeAndCancel()
	if is := clustertest.StateOf(n1, "n2"); is != "draining" && is != "drained" {
		t.Errorf("n2 was drained, and is %s after its removal was cancelled", is)
	}
	waitDrained()
	if err := n1.UndrainNode(ctx, "n2"); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitReady(t, n2)
	removeAndCancel()
	if is := clustertest.StateOf(n1, "n2"); is != "ready" {
		t.Errorf("n2 was ready, and is %s after its removal was cancelled", is)
	}
}

// TestCancelledRemovalOfAJoiningNode: it is not ready before it has caught up and been stable, as without the
// removal.
func TestCancelledRemovalOfAJoiningNode(t *testing.T) {
	clustertest.Simulate(t, testCancelledRemovalOfAJoiningNode)
}

func testCancelledRemovalOfAJoiningNode(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Membership.StableFor = time.Hour
	n1 := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n1)
	clustertest.WaitReady(t, n1)
	n2 := clustertest.Start(t, clustertest.MemberConfig(t, "n2", n1))
	defer clustertest.Stop(t, n2)
	clustertest.WaitReady(t, n2)
	op, err := n1.RemoveNode(t.Context(), "n2", "", false)
	if err != nil {
		t.Fatal(err)
	}
	if op, err = n1.CancelOperation(t.Context(), op.ID); err != nil || op.State != "cancelled" {
		t.Fatalf("the removal is %+v, error %v", op, err)
	}
	if is := clustertest.StateOf(n1, "n2"); is != "joining" {
		t.Errorf("n2 was joining, and is %s after its removal was cancelled", is)
	}
}
