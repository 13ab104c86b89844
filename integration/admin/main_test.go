package admin

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// waitSparingly waits for a condition that starts a process or reads all metrics. At the interval of harness.Wait,
// that would occupy a whole CPU.
func waitSparingly(t testing.TB, what string, cond func(context.Context) error) {
	t.Helper()
	if err := testkit.Poll(t.Context(), harness.Patience, 250*time.Millisecond, what, cond); err != nil {
		t.Fatal(err)
	}
}
