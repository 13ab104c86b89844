package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoomOfAStorm(t *testing.T) {
	const mib = 1 << 20
	for name, tt := range map[string]struct {
		memory, scanned int64
		growth, percent int
	}{
		"slow growth":               {0, 32 * mib, stormGrowth - 1, 100},
		"clients leave":             {0, 32 * mib, -500, 100},
		"a storm":                   {24 << 30, 32 * mib, stormGrowth, 800},
		"unknown memory":            {0, 32 * mib, stormGrowth, 800},
		"a small container":         {1 << 30, 32 * mib, stormGrowth, 200},
		"a large heap":              {0, 900 * mib, stormGrowth, 100},
		"before a first collection": {0, 0, stormGrowth, 6400},
	} {
		if got := newStormWatch(tt.memory).look(tt.growth, func() int64 { return tt.scanned }); got != tt.percent {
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
	runtime.GC() // the room depends on what earlier tests have left
	for _, gogc := range []string{"", "100"} {
		t.Setenv("GOGC", gogc)
		synctest.Test(t, func(t *testing.T) {
			var connections atomic.Int64
			stop := paceCollector(t.Context(), func() int { return int(connections.Load()) })
			defer stop()
			connections.Add(stormGrowth)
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
