package collector

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

const (
	// The allocation rate is the average over rateWindow, and is sampled every sampleEvery.
	sampleEvery, rateWindow = 500 * time.Millisecond, 4 * time.Second
	// burstGrowth new connections between two samples set GOGC to burstPercent for one rateWindow.
	burstGrowth, burstPercent = 100, 150
	// Otherwise GOGC stays between leastPercent and the runtime's own value.
	leastPercent, usualPercent = 20, 100
	// percentStep makes changes of GOGC rare. Each stops all goroutines for a moment.
	percentStep = 10
	// markRate is the most bytes of live heap per second that a lowered GOGC makes the collector mark.
	markRate = 48 << 20
	// leastHeadroom keeps the collections of a small heap rare.
	leastHeadroom = 24 << 20
)

// percentFor returns GOGC for an allocation rate in bytes per second. live is what GOGC is a percentage of.
func percentFor(rate, live int64) int {
	percent := max(leastPercent, 100*rate/markRate, 100*leastHeadroom/max(live, 1))
	return int(min(usualPercent, (percent+percentStep-1)/percentStep*percentStep))
}

// readHeap returns the bytes allocated so far, and the live heap and stacks as the last collection found them.
func readHeap() (allocated, live int64) {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64()), int64(s[1].Value.Uint64() + s[2].Value.Uint64())
}

// Pace adapts GOGC to the allocation rate and to bursts of connections, until stop is called. GOGC in the environment
// wins. The memory watermark is not used, because the runtime's memory limit already bounds the heap.
func Pace(ctx context.Context, _ int64, connections func() int) (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { adapt(ctx, connections) })
	return func() { cancel(); wg.Wait() }
}

func adapt(ctx context.Context, connections func() int) {
	defer debug.SetGCPercent(usualPercent)
	var samples [rateWindow / sampleEvery]int64
	percent := usualPercent
	connected, burstEnd := 0, time.Time{}
	for oldest := 0; ; oldest = (oldest + 1) % len(samples) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(tick.Until(sampleEvery)):
		}
		allocated, live := readHeap()
		rate := (allocated - samples[oldest]) / int64(rateWindow/time.Second)
		samples[oldest] = allocated
		next, before := percentFor(rate, live), connected
		if connected = connections(); connected-before >= burstGrowth {
			burstEnd = time.Now().Add(rateWindow)
		}
		if time.Now().Before(burstEnd) {
			next = burstPercent
		}
		if next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
	}
}
