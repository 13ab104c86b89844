package timeline

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

func TestOnlyAnInterruptedWakeIsAProblem(t *testing.T) {
	for _, tc := range []struct {
		kind         journal.Kind
		reason, want string
		problem      bool
	}{
		{journal.Disconnected, "sleep", "Disconnected (sleep): why.", false},
		{journal.Woke, "sleep", "Woke from 10.0.0.1:5: why.", false},
		{journal.Woke, "network", "Woke from 10.0.0.1:5 and was interrupted (network): why.", true},
	} {
		text, problem := clientText(&journal.Record{Kind: tc.kind, Reason: tc.reason, Detail: "why", Address: "10.0.0.1:5"})
		if text != tc.want || problem != tc.problem {
			t.Errorf("got %q, problem %v; want %q, %v", text, problem, tc.want, tc.problem)
		}
	}
}
