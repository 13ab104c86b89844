package backup_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// TestLateBeginOfARestore_I27: the node that fills the shards does not reach one of them, so the restore is
// given up. What it had asked for is heard when the cluster serves clients again: nobody would ever open that
// shard.
func TestLateBeginOfARestore_I27(t *testing.T) { clustertest.Simulate(t, testLateBeginOfARestore) }

func testLateBeginOfARestore(t *testing.T) {
	nodes, _ := clustertest.Form(t, 2, func(c *cluster.Config) { c.Settings.Shards = 1 })
	clustertest.WaitReady(t, nodes...)
	var b bytes.Buffer
	if err := nodes[0].Backup(t.Context(), &b, func(view.BackupInfo) error { return nil }); err != nil {
		t.Fatal(err)
	}
	leader, filler := nodes[0], nodes[1]
	for _, g := range leader.Status(t.Context()).Groups {
		if g.ID == 0 && g.Leader != nil && *g.Leader == filler.ID() {
			leader, filler = filler, leader
		}
	}
	release := clustertest.HoldLane(filler, 1)
	op, err := filler.Restore(t.Context(), bytes.NewReader(b.Bytes()), int64(b.Len()))
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, 10*time.Second, "the first step to be on its way", func() string {
		if filler.Groups.Lane(1).Queued() == 0 {
			return "nothing is"
		}
		return ""
	})
	if _, err := leader.CancelOperation(t.Context(), op.ID); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitReady(t, leader)
	release()
	clustertest.WaitFor(t, 10*time.Second, "the late step to be heard", func() string {
		if n := filler.Groups.Lane(1).Queued(); n > 0 {
			return fmt.Sprint(n, " bytes wait")
		}
		return ""
	})
	clustertest.WaitFor(t, 10*time.Second, "clients to be served", func() string {
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + leader.Addrs().MQTT, ClientID: "c", SessionExpiry: 60})
		if err != nil {
			return err.Error()
		}
		c.Abort()
		return ""
	})
}

// After a crash, the view can show an attempt that a later one has replaced. The file belongs to the later one.
func TestAttemptFromAnOldViewLeavesTheFileOfTheNext_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		file, err := takeBackup(t, startFilled(t, 1))
		if err != nil {
			t.Fatal(err)
		}
		n := startWithShards(t, 1)
		release := clustertest.HoldLane(n, 1)
		op, err := n.Restore(t.Context(), bytes.NewReader(file), -1)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		earlier := *n.Groups.View().Restore
		earlier.ID = "earlier"
		n.ResumeAttempt(&earlier)
		release()
		clustertest.WaitOperation(t, n, op.ID, view.OperationDone)
	})
}
