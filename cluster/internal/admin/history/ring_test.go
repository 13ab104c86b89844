package history

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestRingKeepsADay(t *testing.T) {
	var r ring
	now := time.Date(2026, 3, 1, 0, 1, 0, 0, time.UTC) // the ring wraps in the middle of a step
	for i := range kept + 90 {
		r.add(&sample{AtMS: now.UnixMilli() + 5000, Seconds: 10, Clients: uint64(i), counts: counts{In: 70}})
		now = now.Add(interval)
	}
	w := windowOf(now.Add(2*time.Second), 24*time.Hour, 10*time.Minute)
	points := sum(w, [][]sample{r.steps(w)}).Points
	if len(r.samples) != kept || len(points) != 144 {
		t.Fatalf("%d samples, %d points", len(r.samples), len(points))
	}
	for i, p := range points { // the last step is not over
		if want := uint64(min(173+60*i, kept+89)); p.MessagesIn != 7 || p.Clients != want {
			t.Errorf("point %d: %+v, want 7 a second and %d clients", i, p, want)
		}
	}
}

// A few slow messages on one node are the 99th percentile of the cluster, and leave its median alone.
func TestSumAddsRatesAndBuckets(t *testing.T) {
	quick := sample{Seconds: 10, Clients: 3, counts: counts{In: 980, Ack: histogram{3: 980}}}
	slow := sample{Seconds: 5, Clients: 4, counts: counts{In: 20, Ack: histogram{12: 20}}}
	quick.Dropped, slow.Dropped = reasons{"expired": 1}, reasons{"expired": 2}
	h := sum(window{ToMS: 10000, StepMS: 10000}, [][]sample{{quick}, {slow}})
	want := []view.HistoryPoint{
		{At: time.UnixMilli(0), MessagesIn: 102, Clients: 7, Ack: &view.Latency{P50MS: .755, P99MS: 750}},
	}
	if diff := cmp.Diff(want, h.Points); diff != "" || h.Dropped["expired"] != 3 {
		t.Error(diff, h.Dropped)
	}
}

func TestSampleHasWhatWasCountedSinceTheLastOne(t *testing.T) {
	reg, ends := prometheus.NewRegistry(), bounds()
	ack := prometheus.NewHistogram(
		prometheus.HistogramOpts{Name: "flotilla_publish_ack_duration_seconds", Buckets: ends[:]})
	drops := prometheus.NewCounterVec(
		prometheus.CounterOpts{Name: "flotilla_messages_dropped_total"}, []string{"reason"})
	reg.MustRegister(ack, drops)
	var totals [2]counts
	for i, reason := range []string{"slow", "expired"} {
		ack.Observe(.002)
		ack.Observe(60)
		drops.WithLabelValues(reason).Add(5)
		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		totals[i], _ = read(families)
	}
	want := counts{Ack: histogram{4: 1, 15: 1}, Dropped: reasons{"expired": 5}}
	if diff := cmp.Diff(want, totals[1].since(&totals[0])); diff != "" {
		t.Error(diff)
	}
}

func TestWindowsThatAreRefused(t *testing.T) {
	for _, w := range []window{{}, {9, 1, 10000}, {0, math.MaxInt64, 10000}, {math.MinInt64, 1, 10000}} {
		if w.valid() {
			t.Errorf("%+v is taken", w)
		}
	}
}
