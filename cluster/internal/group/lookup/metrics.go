package lookup

import "github.com/prometheus/client_golang/prometheus"

// Metrics counts the lookups that a node sends and answers.
type Metrics struct {
	ok, failed, retries, requests prometheus.Counter
	served, refused               prometheus.Counter
	duration                      prometheus.Histogram
}

// NewMetrics returns the metrics, and registers them unless reg is nil.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	sent := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "flotilla_route_lookups_total",
		Help: "Topics whose subscribers this node looked up at a holder of partitioned routes, by result: ok or failed.",
	}, []string{"result"})
	answered := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "flotilla_route_lookups_answered_total",
		Help: "Lookups that this node received, by result: ok, or not_covered if it lacked the routes of the topic.",
	}, []string{"result"})
	m := &Metrics{
		ok: sent.WithLabelValues("ok"), failed: sent.WithLabelValues("failed"),
		served: answered.WithLabelValues("ok"), refused: answered.WithLabelValues("not_covered"),
		retries: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_route_lookup_retries_total", Help: "Lookups that were sent again because a node did not answer or lacked the routes.",
		}),
		requests: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_route_lookup_requests_total", Help: "Requests to holders of partitioned routes. Each carries a batch of lookups.",
		}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "flotilla_route_lookup_duration_seconds", Help: "Time from the start of a lookup to its result, including retries.",
			Buckets: prometheus.ExponentialBuckets(62.5e-6, 2, 17),
		}),
	}
	if reg != nil {
		reg.MustRegister(sent, answered, m.retries, m.requests, m.duration)
	}
	return m
}
