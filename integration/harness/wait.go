package harness

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// pollInterval is how often a wait function looks: short against every time that the suites measure.
const pollInterval = 20 * time.Millisecond

// Until polls cond until it returns nil, or ctx ends, or timeout is over. The error names what was waited for
// and the last answer of cond. It may be called from any goroutine.
func Until(ctx context.Context, timeout time.Duration, what string, cond func(context.Context) error) error {
	return testkit.Poll(ctx, timeout, pollInterval, what, cond)
}

// Wait is Until for the test's goroutine: it fails the test.
func Wait(tb testing.TB, timeout time.Duration, what string, cond func(context.Context) error) {
	tb.Helper()
	if err := Until(tb.Context(), timeout, what, cond); err != nil {
		tb.Fatal(err)
	}
}

// slowPollInterval is ten times what it costs a node to report its metrics.
const slowPollInterval = 200 * time.Millisecond

// WaitSlowly is Wait for a lasting condition that is expensive to check, such as a node's status or metrics.
func WaitSlowly(tb testing.TB, timeout time.Duration, what string, cond func(context.Context) error) {
	tb.Helper()
	if err := testkit.Poll(tb.Context(), timeout, slowPollInterval, what, cond); err != nil {
		tb.Fatal(err)
	}
}

// Never wraps an error so that a wait that meets it gives up at once.
func Never(err error) error { return testkit.Never(err) }
