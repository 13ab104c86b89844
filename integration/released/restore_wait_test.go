package released

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestRestoreWaitWithoutKey restores a backup whose API keys close the admin API to the waiting command.
func TestRestoreWaitWithoutKey(t *testing.T) {
	file := absolute(t, versions(t)[0], "cluster.backup")
	o := &operator{c: harness.Start(t, harness.Options{Flags: loginFlags("--set", "settings.shards=3")})}
	code, out := o.try(t, "cluster", "restore", file, "--yes", "--wait", "--wait-timeout", "30s")
	if code == 0 || !strings.Contains(out, "the backup's API keys") {
		t.Errorf("exit code %d: %s", code, out)
	}
}
