package released

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Format 7 (feature level 13) has added the fragments in which a split or a restore sends a record above 4 MiB,
// and a shard setting that bounds the kept results of a lane.

const longFilters = 4200

func longFilter(i int) string { return fmt.Sprintf("long/%01015d", i) }

// largeSession returns a client ID that both splits of fillGrowth move to their new shard.
func largeSession() string {
	for i := 0; ; i++ {
		id := fmt.Sprint("large-", i)
		if slot := router.Slot("", id); slot >= 1024 && slot < 1366 {
			return id
		}
	}
}

// fillLargeRecord leaves a session that has yet to receive the retained messages for more than 4 MiB of filters.
func fillLargeRecord(t *testing.T, o *operator) {
	t.Helper()
	d := connect(t, o.c.Nodes[0], largeSession(), idle, func(_ *device, o *mqttc.Options) { o.ReceiveMaximum = 1 })
	source := connect(t, o.c.Nodes[0], "large-source")
	const writers = 50
	harness.Together(t, writers, func(first int) error { // a filter without a match leaves nothing in the record
		for i := first; i < longFilters-1; i += writers {
			if _, err := source.Publish(t.Context(), retainedMessage(longFilter(i), "filler", 1)); err != nil {
				return err
			}
		}
		return nil
	})
	source.publish(t, retainedMessage(longFilter(longFilters-1), "retained", 1))
	d.subscribe(t, "long/window", 1)
	source.publish(t, message("long/window", "fills the window", 1))
	d.wait(t, 1)
	filters := make([]mqtt.SubscribeFilter, longFilters)
	for i := range filters {
		filters[i] = mqtt.SubscribeFilter{Filter: longFilter(i), QoS: 1}
	}
	for packet := range slices.Chunk(filters, 64) { // the limit of the first release
		_, err := d.Subscribe(t.Context(), packet...)
		check(t, err)
	}
	d.Abort()
}

// verifyLargeRecord checks the session, and that its record was large when backup was taken.
func verifyLargeRecord(t *testing.T, o *operator, backup string) {
	t.Helper()
	file, err := os.ReadFile(backup)
	check(t, err)
	large := false
	_, err = raftfsm.ScanBackup(bytes.NewReader(file), func(_ uint32, key, value []byte) error {
		large = large || fragment.Needed(key, value)
		return nil
	})
	if check(t, err); !large {
		t.Error("the backup has no large record")
	}
	// On busy CPUs, resuming a session of this size can take longer than a node lets a CONNECT wait.
	var d *device
	harness.Wait(t, patience, "the session with the large record to resume", func(context.Context) (err error) {
		d, err = tryConnect(t, o.c.Nodes[0], largeSession())
		return err
	})
	var got []string
	harness.Wait(t, patience, "two messages besides the fillers", func(context.Context) error {
		if got = slices.DeleteFunc(payloads(d.messages()), func(p string) bool { return p == "filler" }); len(got) < 2 {
			return fmt.Errorf("it has %q", got)
		}
		return nil
	})
	if diff := cmp.Diff([]string{"fills the window", "retained"}, got); diff != "" {
		t.Errorf("the session with the large record (-want +got):\n%s", diff)
	}
}

func hasLargeRecord(dir string) bool {
	return !slices.Contains([]string{"v1", "v3", "v4", "v5", "v6"}, filepath.Base(dir))
}

// restoreLargeRecord restores a backup that a release has written.
func restoreLargeRecord(t *testing.T, from string) {
	t.Helper()
	flags, file := []string{"--set", "settings.shards=1"}, filepath.Join(t.TempDir(), "backup")
	o := &operator{c: harness.Start(t, harness.Options{Nodes: 1, Flags: flags, Bin: from})}
	fillLargeRecord(t, o)
	o.run(t, "cluster", "backup", file)

	o = &operator{c: harness.Start(t, harness.Options{Nodes: 3, Flags: flags})}
	o.run(t, "cluster", "restore", file, "--wait")
	o.run(t, "group", "split", "1", "--wait")
	o.run(t, "cluster", "verify")
	verifyLargeRecord(t, o, file)
}
