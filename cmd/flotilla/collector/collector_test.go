package collector

import (
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoomOfAStorm(t *testing.T) {
	const mib = 1 << 20
	calm := func(connections int) []int { return slices.Repeat([]int{connections}, calmLooks+1) }
	for name, tt := range map[string]struct {
		mark, scanned int64
		connections   []int // at each look
		percent       int
	}{
		"slow growth":               {0, 0, []int{9, 18, 27, 36, 45}, 100},
		"a few at once":             {0, 48 * mib, []int{100}, 100},
		"a storm":                   {0, 48 * mib, []int{1024, 2048}, 300},
		"a storm with a pause":      {0, 48 * mib, []int{1024, 1024, 2048}, 300},
		"a second storm":            {0, 48 * mib, append(calm(1024), 2048), 200},
		"more leave than came":      {0, 48 * mib, append(calm(4096), 5000, 0), 100},
		"a huge storm":              {20 << 30, 64 * mib, []int{100_000}, 500},
		"a low watermark":           {256 * mib, 64 * mib, []int{100_000}, 150},
		"before a first collection": {0, 0, []int{1024}, 1300},
	} {
		w, got := newWatch(tt.mark), 0
		for _, n := range tt.connections {
			got = w.look(n, func() int64 { return tt.scanned })
		}
		if got != tt.percent {
			t.Errorf("%s: GOGC is %d, want %d", name, got, tt.percent)
		}
	}
}

func TestCollectorFollowsAStorm(t *testing.T) {
	raised := func() bool {
		synctest.Wait()
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(s)
		return s[0].Value.Uint64() > usualPercent
	}
	defer debug.SetGCPercent(debug.SetGCPercent(usualPercent))
	for _, gogc := range []string{"", "100"} {
		t.Setenv("GOGC", gogc)
		synctest.Test(t, func(t *testing.T) {
			var connections atomic.Int64
			stop := Pace(t.Context(), 0, func() int { return int(connections.Load()) })
			defer stop()
			connections.Add(1000)
			time.Sleep(calmLooks * lookEvery)
			if raised() != (gogc == "") {
				t.Errorf("GOGC=%q: in a storm it is raised: %v", gogc, raised())
			}
			if time.Sleep(lookEvery); raised() {
				t.Error("GOGC stays raised after the storm")
			}
		})
	}
}
