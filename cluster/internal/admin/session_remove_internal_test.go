package admin

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// RemoveAfter plans one batch in shard 1, and commits it after between has run.
func (ad *Admin) RemoveAfter(ctx context.Context, match view.SessionSelector, between func()) (view.RemovedSessions, error) {
	plan, err := ad.planRemoval(ctx, removalQuery{Shard: 1, Match: match})
	if err != nil {
		return view.RemovedSessions{}, err
	}
	between()
	err = ad.commitRemoval(ctx, plan)
	return plan.Counts, err
}

func TestIDPattern(t *testing.T) {
	for _, c := range []struct{ pattern, matching, other string }{
		{"dev", "dev", "dev1"}, {"dev*", "dev/1", "Dev1"}, {"*-1", "a-1-1", "a-12"}, {"a*a", "aa", "a"},
		{"**a**b**", "xaxbx", "ba"}, {`a\*`, "a*", "ab"}, {`a\\*`, `a\b`, "a*"}, {`a?[\`, `a?[\`, `ab[\`},
	} {
		if p := parseIDPattern(c.pattern); !p.matches(c.matching) || p.matches(c.other) {
			t.Errorf("%s must match %s and not %s", c.pattern, c.matching, c.other)
		}
	}
}

func TestTimeOfflineMustBeKnownAndLongEnough(t *testing.T) {
	m := newSessionMatcher(view.SessionSelector{OfflineS: 60}, 100_000)
	for since, want := range map[int64]bool{0: false, 40_000: true, 40_001: false} {
		if m.age(&state.SessionInfo{OfflineAt: since}) != want {
			t.Errorf("offline since %d: want %v", since, want)
		}
	}
}
