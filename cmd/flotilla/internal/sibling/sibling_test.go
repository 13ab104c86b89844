package sibling_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/sibling"
)

const (
	companion = "flotilla-companion"
	// asLauncher makes the test binary call Exec, which would replace the process that runs the tests.
	asLauncher = "SIBLING_TEST_LAUNCHER"
)

func TestMain(m *testing.M) {
	if os.Getenv(asLauncher) != "" {
		fmt.Println(sibling.Exec(companion, os.Args[1:]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func write(t *testing.T, path string, content []byte, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, content, mode); err != nil {
		t.Fatal(err)
	}
}

func TestExecReplacesTheProcess(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	binary, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	beside, onPath := t.TempDir(), t.TempDir()
	launcher := filepath.Join(beside, "launcher")
	write(t, launcher, binary, 0o755)
	script := func(name string) []byte {
		return []byte("#!/bin/sh\necho \"" + name + " $$ $# $2 $" + asLauncher + "\"\nexit 42\n")
	}
	expect := func(name string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), launcher, "run", "two words")
		cmd.Env = []string{"PATH=" + onPath, asLauncher + "=inherited"}
		out, err := cmd.Output()
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			t.Fatalf("%v\n%s", err, out)
		}
		want := fmt.Sprintf("%s %d 2 two words inherited\n", name, exit.Pid())
		if string(out) != want || exit.ExitCode() != 42 {
			t.Errorf("exit code %d and output %q, want 42 and %q", exit.ExitCode(), out, want)
		}
	}

	write(t, filepath.Join(onPath, companion), script("path"), 0o755)
	expect("path")
	write(t, filepath.Join(beside, companion), script("beside"), 0o644)
	expect("path") // the file next to the launcher is not executable
	if err := os.Chmod(filepath.Join(beside, companion), 0o755); err != nil {
		t.Fatal(err)
	}
	expect("beside")
}

func TestExecReportsWhyItFailed(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := sibling.Exec(companion, nil); !errors.Is(err, sibling.ErrMissing) || !strings.Contains(err.Error(), companion) {
		t.Errorf("a missing program: %v, want ErrMissing with its name", err)
	}
	path := filepath.Join(dir, companion)
	write(t, path, []byte("not a program"), 0o755)
	if err := sibling.Exec(companion, nil); errors.Is(err, sibling.ErrMissing) || !strings.Contains(err.Error(), path) {
		t.Errorf("a file that cannot be executed: %v, want another error with its path", err)
	}
}
