package harness

import (
	"os"
	"strconv"
	"testing"
	"time"
)

// Need skips a test whose client or tool is missing, except in CI, where .ci/run installs it.
func Need(t testing.TB, missing error) {
	t.Helper()
	if missing == nil {
		return
	}
	if os.Getenv("FLOTILLA_CI") != "" {
		t.Fatal(missing)
	}
	t.Skip(missing)
}

// Long skips a test that starts clusters when -short is given.
func Long(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes: skipped with -short")
	}
}

// Parallel lets a test that mostly waits run beside others. Its long form has the machine to itself.
func Parallel(t *testing.T) {
	if !FullScenario() && os.Getenv("FLOTILLA_FAULTS") == "" {
		t.Parallel()
	}
}

// FullOnly skips a benchmark outside the long form, so that it does not run among the microbenchmarks.
func FullOnly(b *testing.B) {
	b.Helper()
	if !FullScenario() {
		b.Skip("needs the machine to itself: set FLOTILLA_SCENARIOS=1")
	}
}

// EnvInt reads a knob of a suite.
func EnvInt(t testing.TB, name string, def int) int {
	t.Helper()
	v := os.Getenv(name)
	if v == "" {
		return def
	}
	n, err := strconv.Atoi(v)
	if err != nil {
		t.Fatalf("%s=%q: %v", name, v, err)
	}
	return n
}

// Seed is FLOTILLA_SEED or the time, printed so that a failing run can be repeated with the same schedule.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(EnvInt(t, "FLOTILLA_SEED", int(time.Now().UnixNano()&0x7FFFFFFF)))
	t.Logf("FLOTILLA_SEED=%d", seed)
	return seed
}

// FullScenario tells which form of a scenario runs: the short one of CI, or the full one
// (FLOTILLA_SCENARIOS=1).
func FullScenario() bool { return os.Getenv("FLOTILLA_SCENARIOS") != "" }

// Sized is the size of a scenario: the knob, or what its form says.
func Sized(t testing.TB, knob string, short, full int) int {
	t.Helper()
	if FullScenario() {
		short = full
	}
	return EnvInt(t, knob, short)
}
