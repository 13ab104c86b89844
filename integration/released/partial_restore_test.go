package released

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestTenantsOfEachBackupRestore restores each released backup tenant by tenant, into a cluster with other shards.
func TestTenantsOfEachBackupRestore(t *testing.T) {
	t.Parallel()
	for _, dir := range append(versions(t), partialSamples()...) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			o := &operator{c: harness.Start(t, harness.Options{Flags: loginFlags("--set", "settings.shards=2", "--set", "settings.mqtt.max_packet_size=16MiB")})}
			file := absolute(t, dir, "cluster.backup")
			var saved struct {
				Backup struct {
					Groups []struct{ Sessions, Retained int }
				}
			}
			if err := json.Unmarshal([]byte(o.run(t, "cluster", "backup", "--check", file, "-o", "json")), &saved); err != nil {
				t.Fatal(err)
			}
			missing, restored := map[string]int{}, map[string]int{}
			for _, g := range saved.Backup.Groups {
				missing["sessions"] += g.Sessions
				missing["retained_messages"] += g.Retained
			}
			total := maps.Clone(missing)
			refusal, _ := harness.Command(t, o.c.Nodes[0], "cluster", "restore", file, "--tenant", "nobody", "--dry-run")
			tenants := regexp.MustCompile(`only (.*);`).FindStringSubmatch(refusal)
			if tenants == nil {
				t.Fatalf("the refusal names no tenants: %s", refusal)
			}
			for tenant := range strings.SplitSeq(tenants[1], ", ") {
				out, code := harness.Command(t, o.c.Nodes[0], "cluster", "restore", file, "--tenant", tenant, "--as", "old-"+tenant, "--yes", "--skip-bad", "-o", "json")
				var report struct{ Counts map[string]map[string]int }
				if err := json.Unmarshal([]byte(out), &report); code != 0 || err != nil {
					t.Fatalf("tenant %s: exit code %d, %v\n%s", tenant, code, err, out)
				}
				for kind := range missing {
					restored[kind] += report.Counts[kind]["restored"]
					for _, n := range report.Counts[kind] {
						missing[kind] -= n
					}
				}
			}
			for kind, n := range missing {
				if n != 0 || restored[kind] == 0 && total[kind] > 0 {
					t.Errorf("%s: %d are restored, and %d not accounted for", kind, restored[kind], n)
				}
			}
			if strings.Contains(tenants[1], "acme") {
				if out := o.run(t, "share", "messages", "kept", "--tenant", "old-acme"); strings.Count(out, "own/job") != 1 {
					t.Errorf("the kept queue has:\n%s", out)
				}
			}
		})
	}
}
