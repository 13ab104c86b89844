package clustertest

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Counter sums those series of a counter that have the given value in the label "reason".
func Counter(t testing.TB, reg prometheus.Registerer, name, reason string) float64 {
	t.Helper()
	families, err := reg.(*prometheus.Registry).Gather()
	if err != nil {
		t.Fatal(err)
	}
	sum := 0.0
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() == "reason" && l.GetValue() == reason {
					sum += m.GetCounter().GetValue()
				}
			}
		}
	}
	return sum
}
