package backup_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestSpoolIsGivenBack: the file of a restore that was given up, and an upload in whose middle the process
// ended, do not stay on the disk.
func TestSpoolIsGivenBack(t *testing.T) { clustertest.Simulate(t, testSpoolIsGivenBack) }

func testSpoolIsGivenBack(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	spool := filepath.Join(cfg.DataDir, "restore")
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	var b bytes.Buffer
	if err := n.Backup(t.Context(), &b, func(view.BackupInfo) error { return nil }); err != nil {
		t.Fatal(err)
	}
	release := clustertest.HoldLane(n, 1) // it stays at its beginning
	op, err := n.Restore(t.Context(), bytes.NewReader(b.Bytes()), int64(b.Len()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.CancelOperation(t.Context(), op.ID); err != nil {
		t.Fatal(err)
	}
	release()
	clustertest.WaitOperation(t, n, op.ID, "cancelled")
	clustertest.WaitFor(t, 20*time.Second, "the backup to be deleted", func() string { return left(t, spool) })
	clustertest.WaitReady(t, n)
	clustertest.Stop(t, n)
	if err := os.WriteFile(filepath.Join(spool, "upload-1234"), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	n = clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	if names := left(t, spool); names != "" {
		t.Errorf("after a start the spool has %s", names)
	}
}

// TestUploadLeavesRoom: an upload of unknown size takes no more of the disk than one that says its size may.
func TestUploadLeavesRoom(t *testing.T) { clustertest.Simulate(t, testUploadLeavesRoom) }

func testUploadLeavesRoom(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Limits.DiskFreeMin = 1, 1<<60
	n := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	for _, size := range []int64{1, -1} {
		_, err := n.Restore(t.Context(), bytes.NewReader([]byte{0}), size)
		var g *view.Refusal
		if !errors.As(err, &g) || g.Code != view.CodeStorageFull {
			t.Errorf("size %d: %v", size, err)
		}
	}
	if names := left(t, filepath.Join(cfg.DataDir, "restore")); names != "" {
		t.Errorf("the spool has %s", names)
	}
}

// left are the files in a directory.
func left(t *testing.T, dir string) (names string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		names += f.Name() + " "
	}
	return names
}

// TestRestoreIntoAUsedCluster_I1: a cluster is used, emptied, as the refusal of a restore advises, and
// restored. What clients release (QoS 2) from then on reaches its subscribers.
func TestRestoreIntoAUsedCluster_I1(t *testing.T) {
	clustertest.Simulate(t, testRestoreIntoAUsedCluster)
}

func testRestoreIntoAUsedCluster(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	var in clustertest.Inbox
	sub := clustertest.Dial(t, n, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "a/#", 2)
	pub := clustertest.Dial(t, n, "pub", false, nil)
	clustertest.Publish(t, pub, "a/1", "before", 2)
	in.WaitFor(t, "a/1=before")
	waitDelivered(t, n)
	var b bytes.Buffer
	if err := n.Backup(t.Context(), &b, func(view.BackupInfo) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for i := range 20 { // the cluster is used
		clustertest.Publish(t, pub, fmt.Sprint("b/", i), "used", 2)
	}
	waitDelivered(t, n)
	sub.Abort()
	pub.Abort()
	for _, id := range []string{"sub", "pub"} {
		if _, err := n.EndSession(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
	var op view.Operation
	clustertest.WaitFor(t, 10*time.Second, "restore to begin", func() string {
		var err error
		if op, err = n.Restore(t.Context(), bytes.NewReader(b.Bytes()), int64(b.Len())); err != nil {
			return err.Error()
		}
		return ""
	})
	clustertest.WaitOperation(t, n, op.ID, "done")
	clustertest.WaitReady(t, n)
	var again clustertest.Inbox
	sub = clustertest.Dial(t, n, "sub", false, again.OnMessage)
	defer sub.Abort()
	pub = clustertest.Dial(t, n, "pub", false, nil)
	defer pub.Abort()
	clustertest.Publish(t, pub, "a/2", "qos1", 1)
	again.WaitFor(t, "a/2=qos1")
	clustertest.Publish(t, pub, "a/3", "qos2 after", 2)
	again.WaitFor(t, "a/2=qos1", "a/3=qos2 after")
}

// waitDelivered waits until all that was released has reached its subscribers.
func waitDelivered(t *testing.T, n *cluster.Node) {
	t.Helper()
	clustertest.WaitFor(t, 10*time.Second, "released messages to be delivered", func() string {
		if k := originated(n); k > 0 {
			return fmt.Sprint(k, " are on their way")
		}
		return ""
	})
}

// originated is how many messages the shards that a node leads have originated and not delivered yet.
func originated(n *cluster.Node) (sum int) {
	for _, l := range n.Groups.LedShards() {
		sum += l.State.Stats().Originated
	}
	return sum
}
