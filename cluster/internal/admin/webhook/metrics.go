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
		delivered: counter("flotilla_webhook_delivered_total", "Events that the webhook receiver accepted."),
		lost: counter("flotilla_webhook_lost_total", "Events that were dropped before the webhook "+
			"receiver accepted them."),
		failures: counter("flotilla_webhook_failures_total", "Webhook requests that did not get a 2xx response."),
		queued: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "flotilla_webhook_queued_bytes", ConstLabels: labels,
			Help: "Bytes of events queued for the webhook, excluding the request in flight.",
		}),
	}
	if reg != nil {
		reg.MustRegister(m.delivered, m.lost, m.failures, m.queued)
	}
	return m
}
