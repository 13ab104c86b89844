package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// page is a page of the manual whose ```sh blocks a test runs on loopback.
//
// The blocks run in order in one bash process with `set -eu -o pipefail`, in an empty directory. A block is
// left out if the line above it is `<!-- not run: REASON -->`. A comment `<!-- test: COMMAND -->` runs where
// it stands, for steps and checks that the reader need not see. Background jobs are stopped at the end.
//
// The ports 188x, 888x, 740x and 808x are replaced with free ones, also in forms such as 188$i and where a
// command would use them by default. A node's configuration file must therefore name all its addresses.
type page struct {
	path    string   // relative to the root of the repository
	prelude string   // shell commands to run first, for example to start a node
	tools   []string // programs that the page needs besides bash
}

var (
	pageStep = regexp.MustCompile("(?ms)^(<!-- not run: [^\n]*-->\n)?```sh\n(.*?)^```$|^<!-- test: (.*?) -->$")
	pagePort = regexp.MustCompile(`\b(188|888|740|808)(\d\b|\$)`)
)

// pageProgram stands in for flotilla on PATH. It keeps commands away from the default ports.
const pageProgram = `#!/bin/bash
case "$1: $* " in
  *" --help "*|start:*" --config "*|pub:*" -b "*|sub:*" -b "*|pub:*" --broker "*|sub:*" --broker "*) ;;
  start:*) export FLOTILLA_MQTT_ADDR=127.0.0.1:1883 FLOTILLA_CLUSTER_ADDR=127.0.0.1:7400 FLOTILLA_ADMIN_ADDR=127.0.0.1:8080 ;;
  pub:*|sub:*) [ -n "${FLOTILLA_CONTEXT:-}" ] || set -- "$@" -b mqtt://127.0.0.1:1883 ;;
  dev:*) set -- dev --mqtt-port 1883 --cluster-port 7400 --admin-port 8080 "${@:2}" ;;
esac
case $1 in start|dev) export FLOTILLA_DRAIN_LB_DELAY=0s; unset FLOTILLA_ENDPOINT ;; esac
exec "$PAGE_BINARY" "$@"
`

const pageStart = `set -Eeu -o pipefail
export FLOTILLA_ENDPOINT=http://127.0.0.1:8080
trap 'echo "failed with exit code $?: $BASH_COMMAND" >&2' ERR
trap 'exit 143' TERM
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
`

// run runs the page and returns what it printed. $REPO is the root of the repository.
func (p page) run(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", p.path))
	if err != nil {
		t.Fatal(err)
	}
	steps := pageSteps(string(text))
	if steps == "" {
		t.Fatalf("%s has no sh block to run", p.path)
	}
	return p.runSteps(t, steps, portMover(t))
}

// runSteps runs the prelude and then steps, and returns what they printed.
func (p page) runSteps(t *testing.T, steps string, movePorts func(string) string) string {
	t.Helper()
	harness.Long(t)
	for _, tool := range append([]string{"bash"}, p.tools...) {
		if _, err := exec.LookPath(tool); err != nil {
			harness.Need(t, fmt.Errorf("%s needs %s: %w", p.path, tool, err))
		}
	}
	repo, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	tools := t.TempDir()
	for name, text := range map[string]string{"flotilla": pageProgram, "page.sh": pageStart + p.prelude + "\n" + steps} {
		if err := os.WriteFile(filepath.Join(tools, name), []byte(movePorts(text)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	out, err := runScript(t, filepath.Join(tools, "page.sh"),
		"PATH="+tools+":"+os.Getenv("PATH"), "PAGE_BINARY="+harness.Binary(t), "REPO="+repo, "NO_COLOR=1")
	if err != nil {
		t.Fatalf("%s: %v\n%s", p.path, err, out)
	}
	t.Log(out)
	return out
}

// pageSteps returns the commands of a page as one script.
func pageSteps(text string) string {
	var script strings.Builder
	for _, m := range pageStep.FindAllStringSubmatch(text, -1) {
		if m[1] == "" {
			script.WriteString(m[2] + m[3] + "\n")
		}
	}
	return script.String()
}

// runScript runs a script in an empty directory, and kills whatever the script leaves running.
func runScript(t *testing.T, script string, env ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*harness.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", script)
	cmd.Dir = t.TempDir()
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "FLOTILLA_") }), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = 30 * time.Second
	out, err := cmd.CombinedOutput()
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	return string(out), err
}

// portMover returns a function that replaces each range of ten ports of the manual with a free range.
func portMover(t *testing.T) func(string) string {
	prefixes := map[string]string{}
	return func(text string) string {
		return pagePort.ReplaceAllStringFunc(text, func(port string) string {
			if prefixes[port[:3]] == "" {
				prefixes[port[:3]] = strconv.Itoa(tenFreePorts(t) / 10)
			}
			return prefixes[port[:3]] + port[3:]
		})
	}
}

// portSearch admits one search at a time. Two would get alternate ports, and neither would find ten in a row.
var portSearch = make(chan struct{}, 1)

// tenFreePorts returns the first of ten consecutive free ports. It is a multiple of ten.
func tenFreePorts(t *testing.T) int {
	portSearch <- struct{}{}
	defer func() { <-portSearch }()
	free := map[int]int{}
	for range 1000 {
		port, err := harness.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		if free[port/10]++; free[port/10] == 10 {
			return port / 10 * 10
		}
	}
	t.Fatal("found no ten consecutive free ports")
	return 0
}
