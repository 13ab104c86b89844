package service

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

const metricPrefix = "flotilla_connector_"

func newLatency(name string) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: metricPrefix + "latency_seconds", Help: "Time from the publish of a message until it was stored.",
		ConstLabels: prometheus.Labels{"connector": name},
		Buckets: []float64{
			.005, .01, .015, .02, .03, .04, .05, .075, .1, .15, .25, .5, 1, 2.5, 10, 60, 300, 3600,
		},
	})
}

// collect turns the status into metrics.
func (s *Service) collect(out chan<- prometheus.Metric) {
	emit := func(name, help string, value float64, labels prometheus.Labels) {
		kind := prometheus.GaugeValue
		if strings.HasSuffix(name, "_total") {
			kind = prometheus.CounterValue
		}
		out <- prometheus.MustNewConstMetric(prometheus.NewDesc(metricPrefix+name, help, nil, labels), kind, value)
	}
	status := s.status()
	emit("reload_failed", "1 while the configuration on disk is invalid.", oneIf(status.ReloadError != ""), nil)
	for _, r := range status.Connectors {
		for state := flow.Running; state <= flow.Stopped; state++ {
			emit("state", "1 for the connector's current state.", oneIf(r.State == state.String()),
				prometheus.Labels{"connector": r.Name, "state": state.String()})
		}
		own := prometheus.Labels{"connector": r.Name}
		emit("age_seconds", "Age of the oldest unacknowledged message.", r.AgeSeconds, own)
		emit("held_messages", "Messages received but not yet acknowledged.", float64(r.Held), own)
		emit("window_full", "1 while a full in-flight window limits throughput.", oneIf(r.WindowFull), own)
		emit("stored_total", "Messages that the target has confirmed.", float64(r.Stored), own)
		emit("repeated_total", "Messages that count as stored because the target already had them.",
			float64(r.Repeated), own)
		emit("sessions_lost_total", "Reconnects at which the source had lost the session.", float64(r.SessionsLost),
			own)
		emit("missed_total", "Kafka offsets that were deleted before the connector read them.", float64(r.Missed), own)
		emit("filtered_total", "Messages skipped by the where condition.", float64(r.Filtered), own)
		emit("looped_total", "Messages skipped because they had already passed through the target broker.",
			float64(r.Looped), own)
		emit("expired_total", "Messages that expired while they waited for an MQTT target.", float64(r.Expired), own)
		emit("dead_total", "Messages that became dead letters.", float64(r.Dead), own)
		emit("dropped_total", "QoS 0 messages that were dropped.", float64(r.Dropped), own)
		emit("failures_total", "Attempts that failed because the source or target was unavailable or refused.",
			float64(r.Failures), own)
		out <- r.latency
	}
}

func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
