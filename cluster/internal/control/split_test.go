package control_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestSplitOnOneNode: a full disk refuses, a dry run changes nothing, and the new shards come back after a
// restart.
func TestSplitOnOneNode(t *testing.T) { clustertest.Simulate(t, testSplitOnOneNode) }

func testSplitOnOneNode(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	var free atomic.Int64
	free.Store(1 << 40)
	cfg.Settings.Shards, cfg.Limits.DiskFree = 1, func() (int64, error) { return free.Load(), nil }
	n := clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n) }()
	clustertest.WaitReady(t, n)
	sub := clustertest.Dial(t, n, "away", false, nil)
	clustertest.Subscribe(t, sub, "t", 1)
	_ = sub.Close()
	clustertest.Publish(t, clustertest.Dial(t, n, "pub", true, nil), "t", "queued", 1)

	free.Store(cfg.Limits.DiskFreeMin + 100)
	var r *view.Refusal
	if _, err := n.SplitShard(t.Context(), 1, view.SplitOptions{}); !errors.As(err, &r) || r.Code != view.CodeStorageFull ||
		!strings.Contains(r.Detail, "free disk space") {
		t.Errorf("without disk space: %v", err)
	}
	free.Store(1 << 40)
	plan, err := n.Grow(t.Context(), 3, view.SplitOptions{DryRun: true})
	if err != nil || len(plan.Steps) != 2 || len(n.Operations()) != 0 {
		t.Fatalf("dry run: %+v, %v", plan, err)
	}
	if s := plan.Steps[0]; s.Sessions != 2 || s.Bytes == 0 || s.PauseMS == 0 || s.Boundary != 2048 || plan.Steps[1].Boundary != 1024 {
		t.Errorf("dry run: %+v", plan.Steps)
	}

	if plan, err = n.Grow(t.Context(), 3, view.SplitOptions{}); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, plan.Operation.ID, "done")
	clustertest.Stop(t, n)
	n = clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	var in clustertest.Inbox
	clustertest.Dial(t, n, "away", false, in.OnMessage)
	in.WaitFor(t, "t=queued")
	if got, differ := n.Groups.View().Shards, n.SettingsDiffer(); got != 3 || len(differ) != 0 {
		t.Errorf("%d shards, and the settings %v differ from the configuration", got, differ)
	}
}
