package recovery

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func setFlags(pairs ...string) (flags []string) {
	for _, p := range pairs {
		flags = append(flags, "--set", p)
	}
	return flags
}

// waitBackupAfter waits until a node knows of a backup that began after a moment.
func waitBackupAfter(t *testing.T, n *harness.Node, moment time.Time) {
	t.Helper()
	harness.WaitSlowly(t, harness.Patience, "a scheduled backup", func(ctx context.Context) error {
		m, err := n.Metrics(ctx)
		if last := m.Sum("flotilla_backup_last_success_timestamp_seconds"); err == nil && last <= float64(moment.Unix()) {
			err = fmt.Errorf("the newest is from %.0f; the log ends with %q", last, n.Tail())
		}
		return err
	})
}

// waitBackupHint waits until the cluster is healthy and reports a failed backup.
func waitBackupHint(t *testing.T, n *harness.Node, text string) {
	t.Helper()
	harness.WaitSlowly(t, harness.Patience, "the hint "+text, func(ctx context.Context) error {
		var status struct {
			Healthy bool
			Hints   []string
		}
		err := n.Do(ctx, "GET", "/api/v1/status", nil, &status)
		if err == nil && (!status.Healthy || !strings.Contains(strings.Join(status.Hints, "\n"), text)) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
}

// TestScheduledBackupToS3 takes scheduled backups under traffic, loses first the node that takes them and
// then the cluster, and restores the newest backup from S3.
func TestScheduledBackupToS3(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s3 := harness.StartS3(t)
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const target, wrongKey = "s3://" + harness.S3Bucket + "/prod", "wrong-secret-key"
	id, secret := write("id", harness.S3AccessKey), write("secret", wrongKey)
	flags := setFlags("backup.target="+target, "backup.interval=2s", "backup.keep=2", "settings.shards=2",
		"backup.s3.endpoint="+s3.URL, "backup.s3.ca="+s3.CA,
		"backup.s3.access_key_id_file="+id, "backup.s3.secret_access_key_file="+secret)
	cli := func(n *harness.Node, args ...string) string {
		return mustCLI(t, n, append(args, "--s3-endpoint", s3.URL, "--s3-ca", s3.CA,
			"--s3-access-key-id-file", id, "--s3-secret-access-key-file", secret)...)
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: flags})
	waitBackupHint(t, c.Nodes[2], "SignatureDoesNotMatch")
	write("secret", harness.S3SecretKey)
	waitBackupAfter(t, c.Nodes[2], time.Now())
	checkNoSecret(t, c.Nodes[0], wrongKey, harness.S3SecretKey, harness.S3AccessKey)
	cli(c.Nodes[0], "cluster", "backup", target+"/manual.backup")

	acked, stop := liveTraffic(t, c)
	// More than one part of an upload, and incompressible.
	device.Offline(t, c.Nodes[1], "bulk", "bulk", 1)
	bulk, source := make([]byte, 9<<20), device.Connect(t, c.Nodes[1], "bulk-source")
	for range 2 {
		_, _ = rand.Read(bulk)
		source.MustPublish(t, "bulk", string(bulk), 1)
	}
	if err := c.Nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	before := int(acked.Load())
	waitBackupAfter(t, c.Nodes[1], time.Now())
	stop()
	c.KillAll(t)

	fresh := harness.Start(t, harness.Options{Flags: flags}) // another cluster, with the same target
	waitBackupAfter(t, fresh.Nodes[0], time.Unix(0, 0))
	names := strings.Fields(cli(fresh.Nodes[0], "cluster", "backup", "--list", target, "-o", "name"))
	old := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.Contains(name, "-empty") })
	// The manual backup and at least one with data. The cluster may have died between a backup and its retention.
	if len(old) < 2 || len(old) > 4 || old[0] != target+"/manual.backup" {
		t.Fatalf("the target contains %v", names)
	}
	cli(fresh.Nodes[0], "cluster", "restore", old[len(old)-1], "-y", "--wait")
	fresh.WaitHealthy(t, harness.Patience)
	got := device.Connect(t, fresh.Nodes[0], "live").Wait(t, before)[:before]
	if diff := cmp.Diff(device.Numbers(0, before), got); diff != "" || before == 0 {
		t.Errorf("%d messages were acknowledged before the backup (-want +got):\n%s", before, diff)
	}
	if device.Connect(t, fresh.Nodes[0], "bulk").Wait(t, 2)[1] != string(bulk) {
		t.Error("the large message differs")
	}

	s3.Stop()
	waitBackupHint(t, fresh.Nodes[0], "connection refused")
}

// checkNoSecret searches the debug archive, which has the configuration, logs and metrics of all nodes.
func checkNoSecret(t *testing.T, n *harness.Node, secrets ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "debug.tar.gz")
	mustCLI(t, n, "debug", "bundle", "-o", path)
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	plain, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for archive := tar.NewReader(plain); err == nil; {
		if _, err = archive.Next(); err == nil {
			_, err = io.Copy(&all, archive)
		}
	}
	if !strings.Contains(all.String(), "secret_access_key_file") || !strings.Contains(all.String(), "backup.failed") {
		t.Errorf("the archive lacks the configuration or the log: %v", err)
	}
	for _, secret := range secrets {
		if strings.Contains(all.String(), secret) {
			t.Errorf("the debug archive contains %s", secret)
		}
	}
}

// TestScheduledBackupToDirectory: a directory on a data disk that is short of space gets no backup. With
// enough space it gets one, and a restart does not repeat it.
func TestScheduledBackupToDirectory(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	dir := t.TempDir()
	flags := setFlags("backup.target="+dir, "backup.interval=3650d", "settings.shards=1", "raft.heartbeat=200ms")
	c := harness.Start(t, harness.Options{Flags: append(setFlags("limits.disk_free_min=1MiB"), flags...)})
	n := c.Nodes[0]
	waitBackupAfter(t, n, time.Unix(0, 0))
	harness.WaitSlowly(t, harness.Patience, "the event", func(ctx context.Context) error {
		var events json.RawMessage
		err := n.Do(ctx, "GET", "/api/v1/events/recent", nil, &events)
		if err == nil && !strings.Contains(string(events), `"backup.completed"`) {
			err = fmt.Errorf("the events are %s", events)
		}
		return err
	})
	n.Stop(t)
	n.Start(t)
	waitBackupAfter(t, n, time.Unix(0, 0))

	short := harness.Start(t, harness.Options{Flags: append(setFlags("limits.disk_free_min=1000000GiB"), flags...)}).Nodes[0]
	harness.WaitSlowly(t, harness.Patience, "the backup to fail", func(context.Context) error {
		if failed := short.Events("backup.failed"); len(failed) == 0 || !strings.Contains(failed[0].String("reason"), "not enough space") {
			return fmt.Errorf("the log ends with %q", short.Tail())
		}
		return nil
	})
	if m, err := short.Metrics(t.Context()); err != nil || m.Sum("flotilla_backup_failures_total") != 1 {
		t.Errorf("failures: %v, %v", m.Sum("flotilla_backup_failures_total"), err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 1 || len(n.Events("backup.completed")) != 0 {
		t.Fatalf("the directory contains %v: %v", files, err)
	}
	mustCLI(t, n, "cluster", "backup", "--check", filepath.Join(dir, files[0].Name()))
}
