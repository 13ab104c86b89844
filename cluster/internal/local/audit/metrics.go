package audit

import "github.com/prometheus/client_golang/prometheus"

const (
	reasonRefused         = "refused"
	reasonUnderReplicated = "under_replicated"
	reasonWriteFailed     = "write_failed"
)

func newFailures(reg prometheus.Registerer) *prometheus.CounterVec {
	failures := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "flotilla_audit_failures_total",
		Help: "Failures to store audit entries, by reason: refused (the request did not run), under_replicated or write_failed.",
	}, []string{"reason"})
	for _, reason := range []string{reasonRefused, reasonUnderReplicated, reasonWriteFailed} {
		failures.WithLabelValues(reason) // a series must start at 0, or an alert misses its first increase
	}
	if reg != nil {
		reg.MustRegister(failures)
	}
	return failures
}
