package control_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// splitUntilAborted splits shard 1, and returns the operation once it reports an abort with the given cause.
func splitUntilAborted(t *testing.T, n *cluster.Node, cause string) (id string) {
	t.Helper()
	plan, err := n.SplitShard(t.Context(), 1, view.SplitOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var op view.Operation
	clustertest.WaitFor(t, time.Minute, "the end of the attempt", func() string {
		for _, op = range n.Operations() {
			if op.State == "done" || strings.HasPrefix(op.Progress, "retrying") {
				return ""
			}
		}
		return "the operation says: " + op.Progress
	})
	if !strings.Contains(op.Progress, cause) {
		t.Fatalf("the operation says %q, want %q", op.Progress, cause)
	}
	return plan.Operation.ID
}

// The disk fills when the child has all chunks. The attempt ends while there is still space, the copy leaves the
// disk, and the next attempt succeeds once there is room.
func TestSplitAbortsWhenADiskFills(t *testing.T) {
	clustertest.Simulate(t, testSplitAbortsWhenADiskFills)
}

func testSplitAbortsWhenADiskFills(t *testing.T) {
	var free atomic.Int64
	var filled atomic.Bool
	var node atomic.Pointer[cluster.Node]
	free.Store(1 << 40)
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Limits.DiskFreeMin = 1, 0
	cfg.Limits.DiskFree = func() (int64, error) { return free.Load(), nil }
	core, _ := observer.New(zapcore.DebugLevel)
	cfg.Logger = zap.New(core, zap.Hooks(func(e zapcore.Entry) error {
		if e.Message != "split step" {
			return nil
		}
		child := node.Load().Groups.Replica(2)
		if child == nil || child.State.Split().Chunks == 0 || filled.Swap(true) {
			return nil
		}
		free.Store(4 << 20)
		time.Sleep(time.Second)                  // stands for the rest of a long copy
		return child.Group.Snapshot(t.Context()) // writes the copy to tables
	}))
	n, _ := clustertest.StartCounted(t, cfg)
	node.Store(n)
	pub, payload := clustertest.Dial(t, n, "pub", true, nil), make([]byte, 8<<20)
	_, _ = rand.Read(payload) // it never fails
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("t"), Payload: payload, QoS: 1, Retain: true})

	id := splitUntilAborted(t, n, "node "+n.ID()+" is running out of disk space")
	clustertest.WaitFor(t, 15*time.Second, "the space of the copy", func() string {
		child := n.Groups.Group(2)
		if stored, err := child.StateBytes(); err != nil || stored+child.LogBytes() > 2<<20 {
			return fmt.Sprintf("%d bytes of state and %d of log, %v", stored, child.LogBytes(), err)
		}
		return ""
	})
	free.Store(1 << 40)
	clustertest.WaitOperation(t, n, id, "done")
}
