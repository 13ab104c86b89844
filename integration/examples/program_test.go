package examples

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const sources = "../../examples/"

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// commands returns the command line of each example, by language and role.
func commands(t *testing.T) map[string]map[string][]string {
	t.Helper()
	python, err := exec.LookPath("../../bin/tools/python/bin/python3") // make lint and make check install it
	if err != nil {
		python = "python3"
	}
	harness.Need(t, run("find Paho Python 2", python, "-c", "import paho.mqtt.enums"))
	harness.Need(t, run("find MQTT.js (npm ci)", "node", "-e", "require.resolve('"+sources+"javascript/node_modules/mqtt')"))
	harness.Need(t, run("find libmosquitto", "gcc", "-fsyntax-only", "-include", "mosquitto.h", "-xc", os.DevNull))

	device := filepath.Join(t.TempDir(), "device")
	must(t, run("compile the device", "gcc", "-O2", "-Wall", "-Wextra", "-Werror", "-o", device, sources+"c/device.c", "-lmosquitto"))
	built := os.Getenv("FLOTILLA_EXAMPLES_DIR")
	if built == "" {
		built = t.TempDir()
		harness.GoCommand(t, "build", "-o", built, "./examples/go/...")
	}
	all := map[string]map[string][]string{"python": {}, "javascript": {}, "go": {}}
	for _, role := range []string{"publisher", "worker", "reader"} {
		all["python"][role] = []string{python, sources + "python/" + role + ".py"}
		all["javascript"][role] = []string{"node", sources + "javascript/" + role + ".js"}
		all["go"][role] = []string{filepath.Join(built, role)}
	}
	all["c"] = map[string][]string{"publisher": {device}, "worker": all["go"]["worker"], "reader": all["go"]["reader"]}
	return all
}

func run(what, name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", what, err, out)
	}
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// program is an example with its arguments. All its runs append to one log.
type program struct {
	name, log string
	args      []string

	cmd    *exec.Cmd
	stdin  io.WriteCloser
	exited chan struct{}
}

func newProgram(t *testing.T, name string, args ...[]string) *program {
	p := &program{name: name, log: filepath.Join(t.TempDir(), "log"), args: slices.Concat(args...)}
	t.Cleanup(func() {
		if p.exited == nil {
			return
		}
		<-p.exited // the test's context has killed it
		if t.Failed() {
			out := p.output(t)
			t.Logf("last output of the %s:\n%s", name, out[max(0, len(out)-600):])
		}
	})
	return p
}

func (p *program) start(t *testing.T) { p.startWithStdout(t, p.log) }

func (p *program) startWithStdout(t *testing.T, path string) {
	t.Helper()
	stderr, err := os.OpenFile(p.log, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must(t, err)
	defer stderr.Close()
	stdout, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	defer stdout.Close()
	p.cmd = exec.CommandContext(t.Context(), p.args[0], p.args[1:]...)
	p.cmd.Stdout, p.cmd.Stderr = stdout, stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p.stdin, err = p.cmd.StdinPipe()
	must(t, err)
	must(t, p.cmd.Start())
	p.exited = make(chan struct{})
	go func() {
		defer close(p.exited)
		_ = p.cmd.Wait() // awaitExit checks the result
	}()
}

func (p *program) kill(t *testing.T) {
	t.Helper()
	must(t, p.cmd.Process.Kill())
	p.awaitExit(t, false)
}

func (p *program) awaitExit(t *testing.T, success bool) {
	t.Helper()
	select {
	case <-p.exited:
	case <-time.After(harness.Patience):
		t.Fatalf("the %s does not exit", p.name)
	}
	if p.cmd.ProcessState.Success() != success {
		t.Fatalf("the %s: unexpected %v", p.name, p.cmd.ProcessState)
	}
}

// output returns the log in lower case, because the libraries spell reason codes differently.
func (p *program) output(t *testing.T) string {
	t.Helper()
	out, err := os.ReadFile(p.log)
	must(t, err)
	return strings.ToLower(string(out))
}

// awaitOutput waits until the program has printed the format with each of the values.
func (p *program) awaitOutput(t *testing.T, format string, values ...string) {
	t.Helper()
	harness.Wait(t, harness.Patience, "the output of the "+p.name, func(context.Context) error {
		out := p.output(t)
		var missing error
		for _, value := range values {
			if want := fmt.Sprintf(format, value); !strings.Contains(out, want) {
				missing = errors.Join(missing, fmt.Errorf("%q is missing", want))
			}
		}
		return missing
	})
}
