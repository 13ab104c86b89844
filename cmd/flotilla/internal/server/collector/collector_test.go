package collector

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func TestPercentFor(t *testing.T) {
	for name, tt := range map[string]struct {
		rate, live int64
		percent    int
	}{
		"before a first collection": {0, 0, 100},
		"a tiny heap":               {0, 20 * mib, 100},
		"a small heap":              {0, 60 * mib, 40},
		"a quiet fleet":             {5 * mib, 150 * mib, 20},
		"a moderate load":           {20 * mib, 150 * mib, 50},
		"saturation":                {100 * mib, 150 * mib, 100},
		"a huge idle heap":          {0, 20 << 30, 20},
		"a huge busy heap":          {100 * mib, 20 << 30, 100},
	} {
		if got := percentFor(tt.rate, tt.live); got != tt.percent {
			t.Errorf("%s: GOGC is %d, want %d", name, got, tt.percent)
		}
	}
}

func TestCollectorFollowsTheAllocationRate(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(usualPercent))
	defer runtime.KeepAlive(make([]byte, 128*mib))
	for gogc, quiet := range map[string]uint64{"": leastPercent, "100": usualPercent} {
		t.Setenv("GOGC", gogc)
		runtime.GC()
		synctest.Test(t, func(t *testing.T) {
			expect := func(when string, after time.Duration, want uint64) {
				t.Helper()
				time.Sleep(after)
				synctest.Wait()
				s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
				if metrics.Read(s); s[0].Value.Uint64() != want {
					t.Errorf("GOGC=%q: %s it is %d, want %d", gogc, when, s[0].Value.Uint64(), want)
				}
			}
			var connections atomic.Int64
			stop := Pace(t.Context(), 0, func() int { return int(connections.Load()) })
			expect("without load", rateWindow+sampleEvery, quiet)
			for range 200 {
				runtime.KeepAlive(make([]byte, mib))
			}
			expect("under load", sampleEvery, usualPercent)
			expect("after the load", rateWindow, quiet)
			connections.Add(burstGrowth)
			expect("in a burst of connections", sampleEvery, map[string]uint64{"": burstPercent, "100": usualPercent}[gogc])
			expect("after the burst", rateWindow, quiet)
			stop()
			expect("after the stop", 0, usualPercent)
		})
	}
}
