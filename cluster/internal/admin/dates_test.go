package admin

import (
	"testing"
	"time"
)

// TestDates: what ends in a minute ends in a minute, whatever the group takes the time for.
func TestDates(t *testing.T) {
	const wall, late = 1_700_000_000_000, 3_600_000
	if got := dateOf(0, wall-late, wall); got != nil {
		t.Errorf("no time is shown as %v", got)
	}
	for _, off := range []int64{0, 3, -3} { // a date does not change with the milliseconds of an answer
		if got := dateOf(wall-late+60_000, wall-late+off, wall); got.UnixMilli() != wall+60_000 {
			t.Errorf("a minute from now is shown as %v from now", got.Sub(time.UnixMilli(wall)))
		}
	}
}
