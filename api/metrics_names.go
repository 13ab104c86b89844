package api

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// servedMetrics returns what /metrics shows. If the route needs no key, client IDs and the filters of shared
// subscriptions are replaced by hashes by default, because no other route reveals them without one.
func servedMetrics(all prometheus.Gatherer, access Access) prometheus.Gatherer {
	if !access.OpenMetrics || access.PublicNames {
		return all
	}
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		for _, family := range families {
			for _, m := range family.GetMetric() {
				hashNames(m)
			}
		}
		return families, err
	})
}

func hashNames(m *dto.Metric) {
	for i, label := range m.GetLabel() {
		if name := label.GetName(); name == "client_id" || name == "share" {
			sum := sha256.Sum256([]byte(label.GetValue()))
			value := fmt.Sprintf("~%x", sum[:16])
			m.Label = slices.Clone(m.GetLabel()) // the collector may keep the original
			m.Label[i] = &dto.LabelPair{Name: &name, Value: &value}
		}
	}
}
