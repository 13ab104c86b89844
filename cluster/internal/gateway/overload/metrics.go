package overload

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
)

type metrics struct {
	overloaded, cpu, commit, busy prometheus.Gauge
	waiting                       [admission.Classes]prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer) *metrics {
	overloaded := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "flotilla_overloaded", Help: "1 while the alarm overloaded is active on this node.",
	})
	delay := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "flotilla_admission_delay_seconds", Help: "Time that admitted work spends in queues: for this node's cpu, or for a commit.",
	}, []string{"cause"})
	waiting := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "flotilla_admission_waiting_clients", Help: "Clients that wait for admission: publish, busy_publish, subscribe or connect.",
	}, []string{"class"})
	if reg != nil {
		reg.MustRegister(overloaded, delay, waiting)
	}
	m := &metrics{overloaded: overloaded, cpu: delay.WithLabelValues("cpu"), commit: delay.WithLabelValues("commit")}
	m.busy = waiting.WithLabelValues("busy_publish")
	for class := range admission.Classes {
		m.waiting[class] = waiting.WithLabelValues(class.String())
	}
	return m
}

func (m *metrics) set(d delays, waiting [admission.Classes]int, busy int, overloaded bool) {
	m.cpu.Set(d.cpu.Seconds())
	m.commit.Set(d.commit.Seconds())
	m.busy.Set(float64(busy))
	waiting[admission.Publish] = max(0, waiting[admission.Publish]-busy)
	for class, n := range waiting {
		m.waiting[class].Set(float64(n))
	}
	if overloaded {
		m.overloaded.Set(1)
	} else {
		m.overloaded.Set(0)
	}
}
