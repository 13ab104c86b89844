package group_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
)

// TestBootstrapThatACrashInterrupted_I36: a node crashed after it had created the directory of a new group, and
// before it wrote the first members. The group must still get its members and elect a leader.
func TestBootstrapThatACrashInterrupted_I36(t *testing.T) {
	clustertest.Simulate(t, testBootstrapThatACrashInterrupted)
}

func testBootstrapThatACrashInterrupted(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	clustertest.Stop(t, n)

	ident, err := form.Load(cfg.DataDir, "")
	if err != nil {
		t.Fatal(err)
	}
	ident.Groups = 2
	if err := ident.Save(cfg.DataDir); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(cfg.DataDir, "groups", "2"), 0o700); err != nil {
		t.Fatal(err)
	}

	n = clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	plan, err := n.Grow(t.Context(), 2, view.SplitOptions{})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, plan.Operation.ID, "done")
}
