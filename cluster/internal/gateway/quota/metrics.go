package quota

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

// OtherTenants is the label of the tenants that have none of their own.
const OtherTenants = "other"

// metrics show what tenants use of this node.
type metrics struct {
	connections              *prometheus.GaugeVec
	messages, bytes, refused *prometheus.CounterVec
	labels                   map[string]bool // those of single tenants; guarded by Book.mu
}

// series are the metrics of one label.
type series struct {
	connections     prometheus.Gauge
	messages, bytes prometheus.Counter
	refused         *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	m := &metrics{
		connections: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "flotilla_tenant_connections", Help: "Clients of a tenant that are connected to this node.",
		}, []string{"tenant"}),
		messages: counter("flotilla_tenant_messages_total", "Messages published by a tenant.", "tenant"),
		bytes:    counter("flotilla_tenant_bytes_total", "Bytes published by a tenant.", "tenant"),
		refused:  counter("flotilla_tenant_refused_total", "Requests that were refused because of a tenant's limit.", "tenant", "limit"),
		labels:   map[string]bool{},
	}
	if reg != nil {
		reg.MustRegister(m.connections, m.messages, m.bytes, m.refused)
	}
	return m
}

func (m *metrics) of(t *command.Tenant) series {
	label := OtherTenants
	if t.Metrics && t.State != command.TenantRemoved {
		label = command.TenantName(t.ID)
		m.labels[label] = true
	}
	return series{
		connections: m.connections.WithLabelValues(label), messages: m.messages.WithLabelValues(label),
		bytes: m.bytes.WithLabelValues(label), refused: m.refused.MustCurryWith(prometheus.Labels{"tenant": label}),
	}
}

// forget deletes the labels that no tenant has any more.
func (m *metrics) forget(r *roster.Roster) {
	for label := range m.labels {
		if t := r.Named(label); t != nil && t.Metrics {
			continue
		}
		delete(m.labels, label)
		m.connections.DeleteLabelValues(label)
		for _, vec := range []*prometheus.CounterVec{m.messages, m.bytes, m.refused} {
			vec.DeletePartialMatch(prometheus.Labels{"tenant": label})
		}
	}
}
