package setting

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestJournalExcludes(t *testing.T) {
	for value, want := range map[string][]string{"": nil, "-": nil, "1024": {"1024"}, "b, default,a,b": {"a", "b", "default"}} {
		d, stored, err := Judge("journal.exclude_tenants", value)
		got := JournalExcludes(&state.ControlView{Settings: map[string]string{d.Key: stored}})
		if err != nil || !slices.Equal(got, want) || d.Format(stored) != stored {
			t.Errorf("%q is stored as %q and excludes %q (%v)", value, stored, got, err)
		}
	}
	for _, value := range []string{"a,,b", "a b", "Acme", "-,a"} {
		if _, _, err := Judge("journal.exclude_tenants", value); err == nil {
			t.Errorf("%q was accepted", value)
		}
	}
}
