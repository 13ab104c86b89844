package released

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
)

const (
	holdVariable = "FLOTILLA_HOLD_FEATURE_LEVEL=true"
	// releasedSample has the format of the latest release.
	releasedSample = messageTimeSample
)

// rollback is a cluster that changes its version under load.
type rollback struct {
	*operator
	old, current string // binaries
	deviceDir    string // holds upIDFile
	load         *traffic.Traffic
	notes        []string // the messages that wait for the session "absent"
}

// TestRollback upgrades a cluster with the hold, writes every kind of record with this version, and lets the
// release read them. It then upgrades again and finalizes. If it fails after a change of a stored format, make
// that change wait for a feature level.
func TestRollback(t *testing.T) {
	harness.Long(t)
	r := &rollback{old: releasedBinary(t), current: harness.Binary(t)}
	t.Parallel()
	flags := loginFlags("--set", "settings.shards=3", "--set", "raft.snapshot_after=256KiB")
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: flags, Bin: r.old})
	r.operator = &operator{c: c}
	absent := connect(t, c.Nodes[0], "absent")
	absent.subscribe(t, "notes", 2)
	_ = absent.Close()
	r.load = traffic.Start(t, traffic.Endpoints(c), harness.Seed(t), traffic.MixedPlan(100*time.Millisecond).WithShare())

	r.run(t, "group", "transfer", "0", "--to", "n3") // the first upgraded node has to ask an old leader
	r.switchTo(t, r.current, c.Nodes[0], holdVariable)
	r.expectLevel(t, releasedLevel, true)
	r.expectRefusal(t, "n2 runs an older version", "cluster", "finalize", "-y")
	r.switchTo(t, r.current, c.Nodes[1])
	r.switchTo(t, r.current, c.Nodes[2])
	backup := r.fillDuringHold(t)
	r.expectLevel(t, releasedLevel, true)

	check(t, c.Nodes[2].Kill()) // the release replays this node's log, and loads the flushed state of the others
	r.expectRefusal(t, "n3 does not respond", "cluster", "finalize", "-y")
	r.switchTo(t, r.old, c.Nodes[2])
	r.run(t, "cluster", "verify", "--deep")
	r.switchTo(t, r.old, c.Nodes[1])
	r.switchTo(t, r.old, c.Nodes[0], holdVariable)
	verifyFiles(t, c)
	verifyJournal(t, r.operator)
	r.verifyHeld(t, r.operator)

	for _, n := range c.Nodes {
		r.switchTo(t, r.current, n) // the cluster remembers the hold
	}
	if out := r.run(t, "audit", "ls", "--limit", "1000"); !strings.Contains(out, "acme") {
		t.Errorf("the audit log has lost the entries from before the rollback:\n%s", out)
	}
	r.finalize(t)
	r.load.Drain(patience)
	if diff := cmp.Diff(r.notes, payloads(connect(t, c.Nodes[1], "absent").wait(t, len(r.notes)))); diff != "" {
		t.Errorf("the session that was offline throughout (-want +got):\n%s", diff)
	}
	r.run(t, "cluster", "verify", "--deep")
	c.KillAll(t)

	restored := &operator{c: harness.Start(t, harness.Options{Nodes: 3, Flags: flags, Bin: r.old}), key: r.key, restored: true}
	restore := exec.CommandContext(t.Context(), r.old, "cluster", "restore", backup, "-y", "-e", "http://"+restored.c.Nodes[0].AdminAddr())
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("the release does not restore a backup from the hold: %v\n%s", err, out)
	}
	harness.Wait(t, patience, "the restored key and a healthy cluster", func(context.Context) error {
		if code, out := restored.try(t, "cluster", "health"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
	r.verifyHeld(t, restored)
}

// switchTo restarts a node with a binary, and waits until the clients make progress again.
func (r *rollback) switchTo(t *testing.T, bin string, n *harness.Node, env ...string) {
	t.Helper()
	t.Logf("%s: restarting %s with %s", time.Now().Format(time.TimeOnly), n.ID, bin)
	r.load.Fault(n.ID, "restart")
	restartWith(t, bin, n, env...)
	r.run(t, "cluster", "health", "--wait", "60s")
	r.load.Fault(n.ID, "restart done")
	r.notes = append(r.notes, fmt.Sprint("restart ", len(r.notes)))
	connect(t, n, "note-source").publish(t, message("notes", r.notes[len(r.notes)-1], 2))
	r.awaitProgress(t)
}

func (r *rollback) awaitProgress(t *testing.T) {
	t.Helper()
	want := r.load.Acked() + 40
	harness.Wait(t, patience, "more acknowledgements", func(context.Context) error {
		if r.load.Acked() < want {
			return traffic.ErrTooFew
		}
		return nil
	})
}

// fillDuringHold writes every kind of record, waits until snapshots cover them, and returns a backup.
func (r *rollback) fillDuringHold(t *testing.T) (backup string) {
	key := r.run(t, "apikey", "add", "root", "--role", "admin", "-q")
	r.key = filepath.Join(t.TempDir(), "admin.key")
	check(t, os.WriteFile(r.key, []byte(key), 0o600))
	fill(t, r.operator)
	fillTenants(t, r.operator)
	fillPayloads(t, r.operator)
	fillLedger(t, r.operator)
	fillJournal(t, r.operator)
	r.deviceDir = t.TempDir()
	check(t, os.WriteFile(filepath.Join(r.deviceDir, upIDFile), fillDevices(t, r.operator), 0o600))
	r.run(t, "group", "split", "1", "--wait")
	forceSnapshots(t, r.operator)
	backup = filepath.Join(t.TempDir(), "held.backup")
	r.run(t, "cluster", "backup", backup)
	return backup
}

// verifyHeld finds everything that fillDuringHold has left in the replicated state.
func (r *rollback) verifyHeld(t *testing.T, o *operator) {
	t.Helper()
	verify(t, o, 4)
	verifyTenants(t, o, releasedSample)
	verifyPayloads(t, o, releasedSample)
	verifyDevices(t, o, r.deviceDir)
	if got := connect(t, o.c.Nodes[1], "claim-held").wait(t, 1)[0]; string(got.Payload) != "claimed" {
		t.Errorf("the QoS 2 message of the shared subscription: %+v", got)
	}
}

// finalize ends the hold, which must not disconnect a client.
func (r *rollback) finalize(t *testing.T) {
	bystander := connect(t, r.c.Nodes[1], "bystander")
	if out := r.run(t, "cluster", "finalize", "--dry-run"); !strings.Contains(out, "mqtt.max_session_expiry: 30d -> 4294967295s") {
		t.Errorf("the dry run does not list the defaults that change: %s", out)
	}
	r.expectRefusal(t, "--yes", "cluster", "finalize")
	r.expectLevel(t, releasedLevel, true)
	r.run(t, "cluster", "finalize", "-y")
	r.expectLevel(t, r.status(t).Nodes[0].MaxFeatureLevel, false)
	r.run(t, "cluster", "finalize", "-y")
	r.awaitProgress(t)
	bystander.publish(t, message("bystander", "still connected", 1))
}

// TestHoldOutlivesItsNode replaces the only node that was configured to hold the level. The release then opens a
// data directory that this version has created, until the upgrade is finalized.
func TestHoldOutlivesItsNode(t *testing.T) {
	harness.Long(t)
	old, current := releasedBinary(t), harness.Binary(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Flags: []string{"--set", "settings.shards=1"}, Bin: old})
	o, first := &operator{c: c}, c.Nodes[0]
	kept := message("kept", "retained", 1)
	kept.Retain = true
	connect(t, first, "source").publish(t, kept)
	restartWith(t, current, first, holdVariable)
	second := c.Add(t)
	second.Start(t)
	c.WaitHealthy(t, patience)
	o.at(second).run(t, "node", "remove", first.ID, "-y", "--wait")
	c.Forget(t, first)
	o.expectLevel(t, releasedLevel, true)

	restartWith(t, old, second)
	reader := connect(t, second, "reader")
	reader.subscribe(t, "kept", 1)
	reader.wait(t, 1)

	restartWith(t, current, second, holdVariable)
	o.run(t, "cluster", "finalize", "-y")
	second.Stop(t)
	second.Use(old)
	check(t, second.Launch())
	if code := second.WaitExit(t, patience); code != 9 {
		t.Errorf("the release exits with code %d after the upgrade is finalized, want 9", code)
	}
	restartWith(t, current, second, holdVariable)
	o.expectLevel(t, o.status(t).Nodes[0].MaxFeatureLevel, false)
}

func restartWith(t *testing.T, bin string, n *harness.Node, env ...string) {
	t.Helper()
	if n.Running() {
		n.Stop(t)
	}
	n.Use(bin)
	check(t, n.LaunchWith(env...))
	n.WaitReady(t)
}

// at returns an operator that sends its commands to n.
func (o *operator) at(n *harness.Node) *operator {
	return &operator{c: &harness.Cluster{Nodes: []*harness.Node{n}}, key: o.key}
}

func (o *operator) status(t *testing.T) (s view.Status) {
	t.Helper()
	check(t, json.Unmarshal([]byte(o.run(t, "status", "-o", "json")), &s))
	return s
}

// expectLevel checks the status and the metrics of the first node.
func (o *operator) expectLevel(t *testing.T, level int, held bool) {
	t.Helper()
	s := o.status(t)
	hinted := slices.ContainsFunc(s.Hints, func(h string) bool { return strings.Contains(h, "cluster finalize") })
	m, err := o.c.Nodes[0].Metrics(t.Context())
	check(t, err)
	got := []any{s.FeatureLevel, int(m.Sum("flotilla_feature_level")), s.FeatureLevelHeld, m.Sum("flotilla_feature_level_held") == 1, hinted}
	if want := []any{level, level, held, held, held}; !slices.Equal(got, want) {
		t.Fatalf("level and its metric, hold and its metric and hint: %v, want %v", got, want)
	}
}

func (o *operator) expectRefusal(t *testing.T, reason string, args ...string) {
	t.Helper()
	if code, out := o.try(t, args...); code == 0 || !strings.Contains(out, reason) {
		t.Fatalf("flotilla %v: exit code %d, want a refusal with %q\n%s", args, code, reason, out)
	}
}
