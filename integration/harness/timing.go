package harness

import (
	"testing"
	"time"
)

// Patience is how long a test waits for something that must happen but has no promised deadline. It is longer
// than any stall of a machine whose CPUs and disk are shared.
const Patience = time.Minute

// Standstill is how long a test keeps waiting after a deadline, so that it can report the size of a miss.
const Standstill = 20 * time.Second

// Slack is how long a test waits for something that is promised within a deadline. It only bounds the wait:
// [Within] checks the deadline.
func Slack(promise time.Duration) time.Duration { return promise + Standstill }

// Within fails the test if something took longer than promised.
func Within(t testing.TB, what string, took, promise time.Duration) {
	t.Helper()
	if took > promise {
		t.Errorf("%s took %v, want at most %v", what, took, promise)
	}
}
