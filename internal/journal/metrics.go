package journal

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	bytes, limit     prometheus.Gauge
	written, damaged prometheus.Counter
	dropped          *prometheus.CounterVec
}

// newMetrics creates the metrics, and registers them unless reg is nil.
func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		bytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "flotilla_journal_bytes", Help: "Size of the journal's files on this node.",
		}),
		limit: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "flotilla_journal_limit_bytes",
			Help: "Current size limit of the journal. It is below journal.max_size when disk space is short.",
		}),
		written: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_journal_records_total", Help: "Records written to the journal.",
		}),
		damaged: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "flotilla_journal_damaged_files_total", Help: "Journal files that were found to be damaged or unreadable.",
		}),
		dropped: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "flotilla_journal_records_dropped_total",
			Help: "Records that the journal did not write, by reason: overload, disk_full or write_error. Messages are not affected.",
		}, []string{"reason"}),
	}
	for _, cause := range []GapCause{GapOverload, GapDiskFull, GapWriteError} {
		m.dropped.WithLabelValues(string(cause))
	}
	if reg != nil {
		reg.MustRegister(m.bytes, m.limit, m.written, m.damaged, m.dropped)
	}
	return m
}
