package authorizer

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	requests *prometheus.CounterVec
	duration prometheus.Histogram

	answered, failed atomic.Uint64
}

func newMetrics() *metrics {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "flotilla_authorizer_requests_total",
			Help: "Requests to the HTTP authorizer, by result: allow, deny, ignore or error.",
		}, []string{"result"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "flotilla_authorizer_request_duration_seconds", Help: "Duration of requests to the HTTP authorizer.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 7),
		}),
	}
	for r := range Ignore + 1 {
		m.requests.WithLabelValues(r.String())
	}
	return m
}

func (m *metrics) observe(r Result, took time.Duration) {
	m.requests.WithLabelValues(r.String()).Inc()
	m.duration.Observe(took.Seconds())
	if r == Unknown {
		m.failed.Add(1)
	} else {
		m.answered.Add(1)
	}
}

// Outcomes returns how many requests the service has answered, and how many have failed. c may be nil.
func (c *Cache) Outcomes() (answered, failed uint64) {
	if c == nil {
		return 0, 0
	}
	return c.metrics.answered.Load(), c.metrics.failed.Load()
}

// Register exports the metrics of a cache. If c is nil they stay at zero, so that all nodes have the same series.
func Register(reg prometheus.Registerer, c *Cache) {
	if reg == nil {
		return
	}
	if c == nil {
		c = New(nil, Limits{})
	}
	reg.MustRegister(c.metrics.requests, c.metrics.duration, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "flotilla_authorizer_cache_bytes", Help: "Estimated memory of the cached answers of the HTTP authorizer.",
	}, func() float64 {
		c.mu.RLock()
		defer c.mu.RUnlock()
		return float64(c.bytes)
	}))
}
