package limit

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// limitMetrics show the waiting publishers and the stored state.
type limitMetrics struct {
	paused prometheus.Gauge // publishes that wait for memory

	pressure prometheus.Gauge

	stored, storedLimit  prometheus.GaugeFunc
	refusedSubs, evicted prometheus.Counter
}

func newLimitMetrics(reg prometheus.Registerer, stored *resource.Pool) *limitMetrics {
	m := &limitMetrics{
		paused: prometheus.NewGauge(prometheus.GaugeOpts{Name: "flotilla_publishers_paused", Help: "Connections that the node has stopped reading because memory is low (backpressure)."}),
	}
	m.pressure = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "flotilla_memory_pressure",
		Help: "1 while the node keeps its caches empty because its memory is near the high watermark.",
	})
	m.stored = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "flotilla_stored_state_bytes",
		Help: "Estimated memory of the persistent sessions, subscriptions, routes, retained topics, users and other stored state on this node.",
	}, func() float64 { return float64(stored.Used()) })
	m.storedLimit = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "flotilla_stored_state_limit_bytes",
		Help: "Stored state on this node at which the cluster refuses new persistent sessions and retained topics. 0 means no limit.",
	}, func() float64 { return float64(stored.Limit) })
	m.refusedSubs = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "flotilla_stored_state_refused_subscriptions_total",
		Help: "New subscriptions of persistent sessions that were refused because a node's stored state exceeds its limit.",
	})
	m.evicted = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "flotilla_stored_state_evicted_sessions_total",
		Help: "Empty sessions that were deleted after 30 days offline because a node's stored state was full.",
	})
	if reg != nil {
		reg.MustRegister(m.paused, m.pressure, m.stored, m.storedLimit, m.refusedSubs, m.evicted)
	}
	return m
}
