package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// What all tests of one process share: the binary, built once, its directory, and the source of ports.
// Package state is accepted here because a test binary has no main that could hand it down.
var (
	binaryOnce  = sync.OnceValues(func() (string, error) { return buildBinary("FLOTILLA_BIN", os.Getenv("FLOTILLA_TAGS")) })
	plantedOnce = sync.OnceValues(func() (string, error) { return buildBinary("FLOTILLA_PLANTED_BROKER", "planted") })
	binaryDir   = sync.OnceValues(func() (string, error) { return os.MkdirTemp("", "flotilla-bin-") })
	ports       = newPortSource()
)

// Run runs the tests of a package and deletes the binary that they built. Call it from TestMain.
func Run(m *testing.M) int {
	code := m.Run()
	if dir, err := binaryDir(); err == nil {
		_ = os.RemoveAll(dir)
	}
	return code
}

// Binary returns the path of the flotilla binary, built from this tree once per test process. FLOTILLA_BIN
// names another one (an older release, a build with planted bugs, the one that make built for all suites);
// FLOTILLA_RACE=1 builds with the race detector.
func Binary(tb testing.TB) string {
	tb.Helper()
	if os.Getenv("FLOTILLA_BIN") == "" && os.Getenv("FLOTILLA_TAGS") == "planted" {
		return PlantedBinary(tb)
	}
	path, err := binaryOnce()
	if err != nil {
		tb.Fatal(err)
	}
	return path
}

// PlantedBinary returns the path of a flotilla binary with the build tag planted, which can inject disk faults.
// It is built once per test process, unless FLOTILLA_PLANTED_BROKER names one.
func PlantedBinary(tb testing.TB) string {
	tb.Helper()
	path, err := plantedOnce()
	if err != nil {
		tb.Fatal(err)
	}
	return path
}

// buildBinary returns the binary that the environment variable names, or else builds one with these tags.
func buildBinary(variable, tags string) (string, error) {
	root, err := moduleRoot()
	if err == nil {
		noteSources(root)
	}
	if path := os.Getenv(variable); path != "" {
		return filepath.Abs(path)
	}
	if err != nil {
		return "", err
	}
	dir, err := binaryDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, tags, "flotilla")
	args := []string{"build", "-o", path}
	if os.Getenv("FLOTILLA_RACE") != "" {
		args = append(args, "-race")
	}
	if tags != "" {
		args = append(args, "-tags", tags)
	}
	cmd := exec.Command("go", append(args, "./cmd/flotilla")...)
	cmd.Dir = root
	if os.Getenv("FLOTILLA_RACE") != "" {
		cmd.Env = append(os.Environ(), "CGO_ENABLED=1") // the Makefile turns cgo off, and the detector needs it
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build cmd/flotilla: %w\n%s", err, out)
	}
	return path, nil
}

// noteSources opens the folders of the product. `go test` prints an old result as cached until a file or
// folder changes that the test has opened, and it does not see what the processes of the test read: a changed
// product must run the suites again. Where there is no go command, nothing is cached either.
func noteSources(root string) {
	cmd := exec.Command("go", "list", "-deps", "-f", "{{.Dir}}", "./cmd/flotilla")
	cmd.Dir = root
	out, err := cmd.Output()
	if err != nil {
		return
	}
	for dir := range strings.Lines(string(out)) {
		if dir = strings.TrimSpace(dir); strings.HasPrefix(dir, root+string(filepath.Separator)) {
			_, _ = os.ReadDir(dir)
		}
	}
}

// moduleRoot finds go.mod from the working directory upwards: go test runs a package's tests in its own
// folder.
func moduleRoot() (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the module root: %w", err)
	}
	for dir := start; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("find the module root: no go.mod above %s", start)
}
