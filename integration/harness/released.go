package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// LatestRelease is the commit of 0.6.0, from which the tests upgrade and with which they compare. .ci/tests reads the
// next line to build it.
const LatestRelease = "0faddcc9"

// ReleasedBinary builds the program of a release from the repository's history, or takes the one that
// FLOTILLA_RELEASED_BIN names.
func ReleasedBinary(t *testing.T, release string) string {
	t.Helper()
	if path := os.Getenv("FLOTILLA_RELEASED_BIN"); path != "" {
		return path
	}
	if dir := os.Getenv("FLOTILLA_BUILD_DIR"); dir != "" { // where .ci/tests has built it
		path := filepath.Join(dir, "releases", release)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	dir := t.TempDir()
	script := `git -C "$1" archive ` + release + ` | tar -x -C "$2" && cd "$2" && CGO_ENABLED=0 go build -trimpath -buildvcs=false -o released ./cmd/flotilla`
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "git", "-C", root, "cat-file", "-e", release).CombinedOutput(); err != nil {
		if os.Getenv("FLOTILLA_CI") != "" {
			t.Fatalf("commit %s is not in the history of this checkout: %v %s", release, err, out)
		}
		t.Skipf("commit %s is not in the history of this checkout", release)
	}
	if out, err := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", script, "bash", root, dir).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", release, err, out)
	}
	return filepath.Join(dir, "released")
}
