package kafka

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The values of the label reason in flotilla_kafka_closed_total.
const (
	closedMalformed   = "malformed"
	closedTooLarge    = "too_large"
	closedUnsupported = "unsupported"
	closedLogin       = "login"
	closedTimeout     = "timeout"
	closedInternal    = "internal"
)

type metrics struct {
	connections              prometheus.Gauge
	requests, errors, closed *prometheus.CounterVec
	messages, bytes          prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	with := promauto.With(reg)
	vec := func(name, help, label string) *prometheus.CounterVec {
		return with.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	}
	m := &metrics{
		connections: with.NewGauge(prometheus.GaugeOpts{Name: "flotilla_kafka_connections", Help: "Kafka connections that have logged in."}),
		requests:    vec("flotilla_kafka_requests_total", "Requests of Kafka clients, by API.", "api"),
		errors:      vec("flotilla_kafka_errors_total", "Error codes sent to Kafka clients, by their name in the protocol.", "error"),
		closed: vec("flotilla_kafka_closed_total",
			"Kafka connections that the node has closed because of a request or a failed login, by reason.", "reason"),
		messages: with.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_kafka_fetched_messages_total", Help: "Messages sent to Kafka consumers.",
		}),
		bytes: with.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_kafka_fetched_bytes_total", Help: "Bytes of record batches sent to Kafka consumers.",
		}),
	}
	// A counter that begins with its first event would hide that event from rate().
	for _, api := range apis() {
		m.requests.WithLabelValues(kmsg.NameForKey(api.ApiKey))
	}
	for _, e := range []*kerr.Error{kerr.OffsetOutOfRange, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed} {
		m.errors.WithLabelValues(e.Message)
	}
	for _, reason := range []string{closedMalformed, closedTooLarge, closedUnsupported, closedLogin, closedTimeout, closedInternal} {
		m.closed.WithLabelValues(reason)
	}
	return m
}

// code counts an error that is sent to a client, and returns its code. It returns 0 for nil.
func (m *metrics) code(e *kerr.Error) int16 {
	if e == nil {
		return 0
	}
	m.errors.WithLabelValues(e.Message).Inc()
	return e.Code
}

type groupMetrics struct {
	groups, members prometheus.Gauge
	rebalances      prometheus.Counter
}

func newGroupMetrics(reg prometheus.Registerer) groupMetrics {
	with := promauto.With(reg)
	return groupMetrics{
		groups: with.NewGauge(prometheus.GaugeOpts{
			Name: "flotilla_kafka_groups", Help: "Active Kafka consumer groups that this node coordinates.",
		}),
		members: with.NewGauge(prometheus.GaugeOpts{
			Name: "flotilla_kafka_group_members", Help: "Members of the Kafka consumer groups that this node coordinates.",
		}),
		rebalances: with.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_kafka_rebalances_total", Help: "Rebalances of Kafka consumer groups that this node has completed.",
		}),
	}
}
