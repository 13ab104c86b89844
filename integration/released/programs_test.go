package released

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestReleasedProgramRuns builds a program that was written for the first release against this tree. The
// expected output is what it prints when it is built against that release.
func TestReleasedProgramRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes: skipped with -short")
	}
	dir := os.Getenv("FLOTILLA_BUILD_DIR")
	if dir == "" {
		dir = t.TempDir()
		harness.GoCommand(t, "build", "-ldflags=-s -w", "-o", dir, "./integration/released/testdata/embedder")
	}
	c := harness.Start(t, harness.Options{})
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "embedder"), t.TempDir(), "http://"+c.Nodes[0].AdminAddr())
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	const want = `clients: lamp 1
published: 0, delivered: on
retained: true 800000 true <nil>
session: true true 1 <nil>
status: embedded 2
join token has a secret: true
unknown node is refused: true
node operations: 0 false
own debug file: true
replicas equal: true
valid settings: true false
on disk: lamp on
api publish: 16
api problem: true
api key: true
own key: true metrics done
`
	if diff := cmp.Diff(want, string(out)); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}
