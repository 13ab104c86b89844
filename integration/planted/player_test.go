package planted

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// player runs tests with and without bugs.
type player struct {
	binaries map[string]string // by package; complete before the first test runs
	checked  sync.Map          // each simRun that a subtest runs, or has run, without a bug
}

// build provides the test binary of a package, and compiles it unless .ci/tests has done so.
func (p *player) build(t *testing.T, pkg string) {
	t.Helper()
	if bin := os.Getenv("FLOTILLA_PLANTED_BIN"); bin != "" && pkg == "integration/sim" {
		p.binaries[pkg] = bin
	} else if dir := os.Getenv("FLOTILLA_BUILD_DIR"); dir != "" {
		p.binaries[pkg] = filepath.Join(dir, "planted", pkg+".test")
	} else if p.binaries[pkg] == "" {
		p.binaries[pkg] = filepath.Join(t.TempDir(), "planted.test")
		harness.GoCommand(t, "test", "-c", "-vet=off", "-ldflags=-s -w", "-tags", "planted", "-o", p.binaries[pkg], "./"+pkg)
	}
}

func (p *player) expectCaught(t *testing.T, b bug) {
	if len(b.by) == 0 {
		t.Skip("only a hand-written test finds this bug")
	}
	for _, run := range b.by {
		seed, out, err := p.play(t, b.name, run)
		if err == nil {
			continue
		}
		run.first, run.last = seed, seed
		if _, checked := p.checked.LoadOrStore(run, true); !checked {
			if _, out, err := p.play(t, "", run); err != nil {
				t.Fatalf("%s also fails without a bug: %v\n%s", run, err, out)
			}
		}
		t.Logf("%s: caught by %s (seed %d) as %v", b.name, run.test, seed, rules(out))
		return
	}
	t.Errorf("%s (%s): not noticed by %v", b.name, b.does, b.by)
}

// play runs a test with a bug, seed after seed, until one fails.
func (p *player) play(t *testing.T, bug string, run simRun) (seed int, out []byte, err error) {
	t.Helper()
	for seed = run.first; seed <= run.last; seed++ {
		cmd := exec.CommandContext(t.Context(), p.binaries[run.pkg()], "-test.run=^"+run.test+"$", "-test.failfast", "-test.timeout=10m")
		cmd.Dir = filepath.Join("..", "..", run.pkg())
		cmd.Env = append(cmd.Environ(), "FLOTILLA_PLANTED="+bug)
		if run.room == "" {
			cmd.Env = append(cmd.Env, "FLOTILLA_SIM_FAILFAST=1")
		}
		if run.room == "" && bug != "" {
			cmd.Env = append(cmd.Env, "TMPDIR="+t.TempDir()) // an expected failure leaves no files
		}
		if seed != 0 {
			cmd.Env = append(cmd.Env, fmt.Sprintf("FLOTILLA_SIM_SEED=%d", seed), "FLOTILLA_SIM_RUN="+map[bool]string{false: "basic", true: "operated"}[run.operated])
		}
		out, err = cmd.CombinedOutput()
		switch {
		case cmd.ProcessState == nil:
			t.Fatalf("start %s: %v", run, err)
		case err != nil:
			return seed, out, err
		case bytes.Contains(out, []byte("no tests to run")):
			t.Fatalf("there is no test %s", run.test)
		}
	}
	return 0, nil, nil
}
