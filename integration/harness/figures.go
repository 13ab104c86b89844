package harness

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

// Delays collects durations from several goroutines.
type Delays struct {
	mu   sync.Mutex
	list []time.Duration // guarded by mu
}

// Add notes one duration.
func (d *Delays) Add(v time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, v)
}

// Take returns what was collected, sorted, and starts anew.
func (d *Delays) Take() Quantiles {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := Quantiles(d.list)
	d.list = nil
	slices.Sort(q)
	return q
}

// Quantiles are durations, the shortest first.
type Quantiles []time.Duration

// At returns the duration that the given share of the others does not exceed.
func (q Quantiles) At(share float64) time.Duration {
	if len(q) == 0 {
		return 0
	}
	return q[min(len(q)-1, int(share*float64(len(q))))]
}

func (q Quantiles) String() string {
	if len(q) == 0 {
		return "none"
	}
	r := func(d time.Duration) time.Duration { return d.Round(10 * time.Microsecond) }
	return fmt.Sprintf("p50 %v, p99 %v, max %v of %d", r(q.At(.5)), r(q.At(.99)), r(q[len(q)-1]), len(q))
}

// Report makes a time a metric of a benchmark, in milliseconds, and fails the benchmark if it misses its target.
func Report(b *testing.B, name string, took, target time.Duration) {
	b.Helper()
	b.ReportMetric(float64(took)/float64(time.Millisecond), name+"-ms")
	Within(b, name, took, target)
}
