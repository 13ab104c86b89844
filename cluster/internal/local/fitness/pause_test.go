package fitness

import (
	"testing"
	"time"
)

func paused(node string, count uint64, justNow time.Duration) fault {
	return func(r map[string]*Report) { r[node].Pauses, r[node].Scheduling.Now = count, justNow }
}

func TestPausesAreCounted(t *testing.T) {
	const long = 3 * time.Second
	p := Pauses{}.After(long, false).After(longPause, false).After(long, false).After(long, false)
	if len(p) != 3 || len(p.After(long, true)) != 1 {
		t.Fatalf("three pauses are %v, and %v after one that work has caused", p, p.After(long, true))
	}
	for range pauseWindow / Interval {
		p = p.After(Interval, false)
	}
	if len(p) != 0 {
		t.Errorf("old pauses remain: %v", p)
	}
}

func TestRepeatedPausesMakeOnlyAnOutlierUnready(t *testing.T) {
	w := newWorld(3, 0)
	w.run(time.Minute, paused("n1", manyPauses-1, 0))
	w.run(time.Minute, paused("n1", 4, 0), paused("n2", 1, 0), paused("n3", 3, 0))
	w.expect(t, "")
	for range 3 {
		w.run(10*time.Second, paused("n1", 4, 0))
		w.run(Interval, paused("n1", 4, 3*time.Second))
		w.run(10*time.Second, paused("n1", 4, 0))
		w.run(Interval, paused("n1", 4, 3*time.Second), dead("n2"), dead("n3")) // their reports expired in the pause
		w.expect(t, "n1 not_ready cpu_starved;")
	}
	w.run(holdTime + time.Second)
	if w.expect(t, ""); w.changes != 2 {
		t.Errorf("the level changed %d times, want 2", w.changes)
	}
}
