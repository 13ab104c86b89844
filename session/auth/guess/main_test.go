package guess

import (
	"os"
	"runtime"
	"testing"
)

// TestMain runs the tests on one thread. In simulated time, Compute starts timers that are due at once. The timers of
// a bubble share one context in the race detector, which crashes when two threads use it (go.dev/issue/78156).
// The detector still reports data races, because it judges synchronization and not timing.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	os.Exit(m.Run())
}
