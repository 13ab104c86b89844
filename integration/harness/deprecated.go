package harness

import (
	"testing"
	"time"
)

// BusyMachine is a load average.
//
// Deprecated: No check depends on the load.
const BusyMachine = 3

// Allowance returns 0.
//
// Deprecated: The time limits of a history are exact.
func Allowance() time.Duration { return 0 }

// Inconclusive fails the test.
//
// Deprecated: Use t.Errorf.
func Inconclusive(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Errorf(format, args...)
}

// Missed fails the test.
//
// Deprecated: Measure speed in a benchmark.
func Missed(t testing.TB, _ float64, format string, args ...any) {
	t.Helper()
	t.Errorf(format, args...)
}

// Mark calls [Within].
//
// Deprecated: Measure speed in a benchmark.
func Mark(t testing.TB, what string, got, want time.Duration, _ float64) {
	t.Helper()
	Within(t, what, got, want)
}

// Machine has no state.
//
// Deprecated: Use [Within] and t.Errorf.
type Machine struct{}

// WatchMachine returns a Machine.
//
// Deprecated: Use [Within] and t.Errorf.
func WatchMachine(testing.TB) *Machine { return &Machine{} }

// Errorf fails the test.
func (*Machine) Errorf(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Errorf(format, args...)
}

// Within calls [Within].
func (*Machine) Within(t testing.TB, what string, took, promise time.Duration) {
	t.Helper()
	Within(t, what, took, promise)
}
