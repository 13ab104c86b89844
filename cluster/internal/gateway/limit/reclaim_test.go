package limit_test

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // it never fails
	return b
}

// tableBytes is the size of the tables and blob files of both databases.
func tableBytes(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error { // files come and go
		if err == nil && (strings.HasSuffix(path, ".sst") || strings.HasSuffix(path, ".blob")) {
			if info, err := d.Info(); err == nil {
				total += info.Size()
			}
		}
		return nil
	})
	return total
}

// TestDeletionsFreeAFullDisk deletes retained messages and a session while disk_low is raised. State and log
// shrink without a restart, and without further publishes. What is left opens again.
func TestDeletionsFreeAFullDisk(t *testing.T) { clustertest.Simulate(t, testDeletionsFreeAFullDisk) }

func testDeletionsFreeAFullDisk(t *testing.T) {
	var g gauges
	dir := t.TempDir()
	cfg := clustertest.Config(t, dir)
	cfg.Limits, cfg.Settings.Shards = g.config(), 1
	n := clustertest.Start(t, cfg)
	t.Cleanup(func() { clustertest.Stop(t, n) })
	clustertest.WaitReady(t, n)
	pub, gone := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "gone", false, nil)
	clustertest.Subscribe(t, gone, "picture", 1)
	gone.Abort()
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("kept"), Payload: []byte("x"), QoS: 1, Retain: true})
	large := randomBytes(2 << 20)
	for i := range 3 {
		clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("picture"), Payload: large, QoS: 1})
		clustertest.Send(t, pub, mqtt.Publish{Topic: fmt.Append(nil, "old/large/", i), Payload: large, QoS: 1, Retain: true})
	}
	for i := range 16 {
		clustertest.Send(t, pub, mqtt.Publish{Topic: fmt.Append(nil, "old/small/", i), Payload: large[:400<<10], QoS: 1, Retain: true})
	}
	g.disk.Store(999)
	waitAlarm(t, n, "disk_low", true)
	waitTables := func(what string, ok func(int64) bool) {
		t.Helper()
		clustertest.WaitFor(t, time.Minute, what, func() string {
			if size := tableBytes(dir); !ok(size) {
				return fmt.Sprint(size, " bytes of tables")
			}
			return ""
		})
	}
	waitTables("the messages to be on the disk", func(size int64) bool { return size > 18<<20 })

	for _, c := range []struct {
		name  string
		p     mqtt.Publish
		waits bool
	}{
		{"a deletion", mqtt.Publish{Topic: []byte("old/small/0")}, false},
		{"an empty message that deletes nothing", mqtt.Publish{Topic: []byte("old/small/0")}, true},
		{"a replacement", mqtt.Publish{Topic: []byte("old/small/1"), Payload: []byte("x")}, true},
	} {
		c.p.QoS, c.p.Retain = 1, true
		client := clustertest.Dial(t, n, "cleaner", true, nil)
		if answer := begin(t, client, c.p); !c.waits {
			wantAccepted(t, answer)
		} else if !waits(answer) {
			t.Errorf("%s: answered with %v", c.name, <-answer)
		}
		client.Abort()
	}
	if got, err := n.DeleteRetained(t.Context(), "old/#", false, false); err != nil || got.Count != 18 {
		t.Fatalf("deleted %d of 18 retained messages: %v", got.Count, err)
	}
	if _, err := n.EndSession(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	waitTables("the space to be free", func(size int64) bool { return size < 3<<20 })

	pub.Abort()
	clustertest.Stop(t, n)
	n = clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	var in clustertest.Inbox
	clustertest.Subscribe(t, clustertest.Dial(t, n, "reader", true, in.OnMessage), "#", 1)
	in.WaitFor(t, "kept=x")
}

// TestFullDiskFreesDeletionsFromBeforeARestart: the count of deleted bytes does not survive a restart.
func TestFullDiskFreesDeletionsFromBeforeARestart(t *testing.T) {
	t.Parallel()
	clustertest.SimulateSubtest(t, "full at the start", func(t *testing.T) { restartAfterDeletions(t, 999) })
	clustertest.SimulateSubtest(t, "full later", func(t *testing.T) { restartAfterDeletions(t, 1<<40) })
}

func restartAfterDeletions(t *testing.T, freeAtStart int64) {
	t.Helper()
	var g gauges
	dir := t.TempDir()
	cfg := clustertest.Config(t, dir)
	cfg.Limits, cfg.Settings.Shards = g.config(), 1
	n := clustertest.Start(t, cfg)
	t.Cleanup(func() { clustertest.Stop(t, n) })
	clustertest.WaitReady(t, n)
	pub, payload := clustertest.Dial(t, n, "pub", true, nil), randomBytes(100<<10)
	retain := func(every int, payload []byte) {
		t.Helper()
		for i := 0; i < 32; i += every {
			clustertest.Send(t, pub, mqtt.Publish{Topic: fmt.Append(nil, "t/", i), Payload: payload, QoS: 1, Retain: true})
		}
		if err := n.Groups.Replica(1).Group.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	retain(1, payload)
	retain(8, nil) // too little for Pebble to rewrite a blob file by itself
	pub.Abort()
	clustertest.Stop(t, n)

	g.disk.Store(freeAtStart)
	n = clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	g.seen(t, &g.diskLooks)
	g.disk.Store(999)
	clustertest.WaitFor(t, 30*time.Second, "the space to be free", func() string {
		if size := tableBytes(filepath.Join(dir, "state")); size < 28*100<<10 || size > 30*100<<10 {
			return fmt.Sprint(size, " bytes of state")
		}
		return ""
	})
}
