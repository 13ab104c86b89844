package event

import "github.com/prometheus/client_golang/prometheus"

// Metrics count how many readers follow the events, and how many events they missed.
type Metrics struct {
	streams prometheus.Gauge   // streams that are open on this node
	missed  prometheus.Counter // events that a stream was told that it missed
	spared  prometheus.Counter // events of the type session.will_discarded
}

// NewMetrics makes the metrics, and registers them unless reg is nil.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		streams: prometheus.NewGauge(prometheus.GaugeOpts{Name: "flotilla_event_streams", Help: "Open event " +
			"streams on this node."}),
		missed: prometheus.NewCounter(prometheus.CounterOpts{Name: "flotilla_events_missed_total", Help: "Events that slow readers missed, where the number is known."}),
		spared: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_wills_discarded_total",
			Help: "Wills that a shard that this node leads has discarded, because their clients returned within mqtt.will_grace.",
		}),
	}
	if reg != nil {
		reg.MustRegister(m.streams, m.missed, m.spared)
	}
	return m
}
