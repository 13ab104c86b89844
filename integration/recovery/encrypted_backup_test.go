package recovery

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func newAgeKey(t *testing.T) (public, privateFile string) {
	t.Helper()
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	privateFile = filepath.Join(t.TempDir(), "backup.key")
	if err := os.WriteFile(privateFile, []byte(key.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return key.Recipient().String(), privateFile
}

// TestEncryptedBackupThroughPipe restores a scheduled, encrypted backup from standard input. The attempts that
// fail before it must leave the cluster empty, or else it would be refused.
func TestEncryptedBackupThroughPipe(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	public, key := newAgeKey(t)
	_, otherKey := newAgeKey(t)
	dir, small := t.TempDir(), setFlags("settings.shards=1", "raft.heartbeat=200ms", "limits.disk_free_min=1MiB")
	old := harness.Start(t, harness.Options{Flags: slices.Concat(small,
		setFlags("backup.target="+dir, "backup.interval=1s", "backup.keep=1", "backup.encryption.recipient="+public))}).Nodes[0]
	payload := make([]byte, 300<<10) // several chunks of an age file
	_, _ = rand.Read(payload)
	device.Offline(t, old, "reader", "data", 1)
	device.Connect(t, old, "writer").MustPublish(t, "data", string(payload), 1)
	waitBackupAfter(t, old, time.Now())
	waitBackupAfter(t, old, time.Now())
	var file []byte
	harness.Wait(t, harness.Patience, "retention to leave one backup, whose size the node reports", func(ctx context.Context) error {
		names, err := filepath.Glob(filepath.Join(dir, "*.backup.age"))
		if len(names) != 1 {
			return fmt.Errorf("found %v: %w", names, err)
		}
		if file, err = os.ReadFile(names[0]); err != nil {
			return err
		}
		m, err := old.Metrics(ctx)
		if size := int(m.Sum("flotilla_backup_last_size_bytes")); err == nil && size != len(file) {
			err = fmt.Errorf("the metric is %d, and the file has %d bytes", size, len(file))
		}
		return err
	})
	old.Stop(t)

	fresh := harness.Start(t, harness.Options{Flags: small})
	restore := func(input []byte, flags ...string) (out []byte, code int) {
		// The node may still be discarding the previous upload.
		harness.Wait(t, harness.Patience, "the node to take an upload", func(context.Context) error {
			cmd := exec.CommandContext(t.Context(), harness.Binary(t),
				append([]string{"cluster", "restore", "-", "--yes", "--wait", "-e", fresh.Nodes[0].AdminAddr()}, flags...)...)
			cmd.Stdin, cmd.Env = bytes.NewReader(input), []string{"TMPDIR=" + filepath.Join(dir, "missing")}
			out, _ = cmd.CombinedOutput()
			if code = cmd.ProcessState.ExitCode(); bytes.Contains(out, []byte("another backup is being uploaded")) {
				return fmt.Errorf("%s", out)
			}
			return nil
		})
		return out, code
	}
	if out, code := restore(file); code != 2 || !strings.Contains(string(out), "--identity") {
		t.Fatalf("without a key: exit code %d: %s", code, out)
	}
	flipped := slices.Clone(file)
	flipped[len(file)/2] ^= 1
	for name, tc := range map[string]struct {
		input     []byte
		key, want string
	}{
		"wrong key":         {file, otherKey, "different key"},
		"cut in the header": {file[:60], key, "truncated"},
		"last byte missing": {file[:len(file)-1], key, "truncated"},
		"flipped bit":       {flipped, key, "damaged"},
		"extra byte":        {append(slices.Clone(file), 0), key, "damaged"},
	} {
		if out, code := restore(tc.input, "--identity", tc.key); code != 1 || !strings.Contains(string(out), tc.want) {
			t.Fatalf("%s: exit code %d: %s", name, code, out)
		}
	}
	if out, code := restore(file, "--identity", otherKey, "--identity", key); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	fresh.WaitHealthy(t, harness.Patience)
	if device.Connect(t, fresh.Nodes[0], "reader").Wait(t, 1)[0] != string(payload) {
		t.Error("the restored message differs")
	}
}
