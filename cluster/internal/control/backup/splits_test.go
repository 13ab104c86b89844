package backup_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

const (
	splitSessions = 12
	patience      = time.Minute
)

func startWithShards(t *testing.T, shards int) *cluster.Node {
	t.Helper()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = shards
	n, _ := clustertest.StartCounted(t, cfg)
	return n
}

// startFilled starts a cluster whose sessions each have one queued message.
func startFilled(t *testing.T, shards int) *cluster.Node {
	t.Helper()
	n := startWithShards(t, shards)
	for i := range splitSessions {
		c := clustertest.Dial(t, n, fmt.Sprint("device-", i), false, nil)
		clustertest.Subscribe(t, c, "news", 2)
		c.Abort()
	}
	publish(t, n, "queued")
	return n
}

func publish(t *testing.T, n *cluster.Node, payload string) {
	t.Helper()
	c := clustertest.Dial(t, n, "source", true, nil)
	defer c.Abort()
	clustertest.Publish(t, c, "news", payload, 1)
}

func split(t *testing.T, n *cluster.Node, shard uint32) {
	t.Helper()
	plan, err := n.SplitShard(t.Context(), shard, view.SplitOptions{})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, plan.Operation.ID, view.OperationDone)
}

func takeBackup(t *testing.T, n *cluster.Node) ([]byte, error) {
	var b bytes.Buffer
	err := n.Backup(t.Context(), &b, func(view.BackupInfo) error { return nil })
	return b.Bytes(), err
}

func refusedWith(err error, code, text string) bool {
	var refusal *view.Refusal
	return errors.As(err, &refusal) && refusal.Code == code && strings.Contains(refusal.Detail, text)
}

func TestRestoreRepeatsTheSplits(t *testing.T) { clustertest.Simulate(t, testRestoreRepeatsTheSplits) }

func testRestoreRepeatsTheSplits(t *testing.T) {
	from := startFilled(t, 2)
	split(t, from, 2)
	split(t, from, 3)
	file, err := takeBackup(t, from)
	if err != nil {
		t.Fatal(err)
	}
	if file[7] != 2 {
		t.Errorf("the backup has format %d, which older programs accept", file[7])
	}
	if _, err := startWithShards(t, 4).Restore(t.Context(), bytes.NewReader(file), -1); !refusedWith(err, view.CodeConflict, "--set settings.shards=2") {
		t.Errorf("a restore into a cluster that was bootstrapped with 4 shards: %v", err)
	}

	to := startWithShards(t, 2)
	split(t, to, 2) // as an interrupted restore leaves it
	op, err := to.Restore(t.Context(), bytes.NewReader(file), -1)
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, to, op.ID, view.OperationDone)
	clustertest.WaitReady(t, to)
	if got, want := to.Groups.View().Ranges(), from.Groups.View().Ranges(); !slices.Equal(got, want) {
		t.Fatalf("the ranges are %+v, want %+v", got, want)
	}
	split(t, to, 4)
	publish(t, to, "new")
	for i := range splitSessions {
		var in clustertest.Inbox
		c := clustertest.Dial(t, to, fmt.Sprint("device-", i), false, in.OnMessage)
		in.WaitFor(t, "news=queued", "news=new")
		c.Abort()
	}
}

func TestBackupsAndSplitsExcludeEachOther(t *testing.T) {
	clustertest.Simulate(t, testBackupsAndSplitsExcludeEachOther)
}

func testBackupsAndSplitsExcludeEachOther(t *testing.T) {
	n := startFilled(t, 1)
	err := n.Backup(t.Context(), io.Discard, func(view.BackupInfo) error {
		if _, err := n.SplitShard(t.Context(), 1, view.SplitOptions{}); !refusedWith(err, view.CodeOperationInProgress, "backup") {
			t.Errorf("a split during a backup: %v", err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Grow(t.Context(), 3, view.SplitOptions{}); err != nil {
		t.Fatal(err)
	}
	// The first backup that is not refused comes after both splits.
	var file []byte
	clustertest.WaitFor(t, patience, "a backup", func() string {
		if file, err = takeBackup(t, n); refusedWith(err, view.CodeOperationInProgress, "split") {
			return err.Error()
		}
		return ""
	})
	b, checkErr := raftfsm.CheckBackup(bytes.NewReader(file), nil)
	if err := errors.Join(err, checkErr); err != nil {
		t.Fatal(err)
	}
	messages := uint64(0)
	for _, g := range b.Header.Groups {
		messages += g.Messages
	}
	if b.Header.Shards != 3 || messages != splitSessions {
		t.Errorf("the backup has %d shards and %d messages", b.Header.Shards, messages)
	}
}
