package limit

import "testing"

// TestTrimKeepsTheLogForAFollower: 400 MiB above the minimum give each of 20 logs 10 MiB, and a follower 100 MiB.
func TestTrimKeepsTheLogForAFollower(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name                         string
		free, least, size, lag, keep int64 // MiB; keep is 0 if the log stays
	}{
		{"within the allowance", 500, 100, 10, 0, 0},
		{"beyond the allowance", 500, 100, 11, 0, 5},
		{"a follower receives a snapshot", 500, 100, 60, 60, 0},
		{"a follower needs a part", 500, 100, 60, 20, 25},
		{"a follower that never catches up", 500, 100, 111, 111, 105},
		{"a full disk", 64, 100, 60, 60, 3},
		{"no minimum", 500, 0, 400, 400, 0},
	} {
		keep, due := spaceOf(c.free*mib, c.least*mib, 20).trim(c.size*mib, c.lag*mib)
		if due != (c.keep > 0) || due && keep != c.keep*mib {
			t.Errorf("%s: due %v, keep %d MiB, want %d", c.name, due, keep/mib, c.keep)
		}
	}
}
