package webhook

import "github.com/prometheus/client_golang/prometheus"

// metrics are those of one receiver.
type metrics struct {
	delivered, lost, failures prometheus.Counter
	queued                    prometheus.Gauge
}

// newMetrics makes the metrics, and registers them unless reg is nil.
func newMetrics(reg prometheus.Registerer, webhook string) *metrics {
	labels := prometheus.Labels{"webhook": webhook}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: labels})
	}
	m := &metrics{
		delivered: counter("flotilla_webhook_delivered_total", "Events that the receiver has taken."),
		lost:      counter("flotilla_webhook_lost_total", "Events that the receiver will not get."),
		failures:  counter("flotilla_webhook_failures_total", "Requests that got no answer with 2xx."),
		queued: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "flotilla_webhook_queued_bytes", ConstLabels: labels,
			Help: "Bytes of the events that wait behind the request under way.",
		}),
	}
	if reg != nil {
		reg.MustRegister(m.delivered, m.lost, m.failures, m.queued)
	}
	return m
}
