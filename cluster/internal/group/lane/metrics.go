package lane

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics count what lanes do. Their names are a contract with dashboards.
type Metrics struct {
	batchMessages prometheus.Histogram   // commands in one batch
	resends       *prometheus.CounterVec // recoveries of a lane, by shard
}

// NewMetrics makes the metrics of all lanes, and registers them unless reg is nil.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		batchMessages: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "flotilla_lane_batch_messages", Help: "Commands in one batch that this node proposes to a shard.", Buckets: prometheus.ExponentialBuckets(1, 2, 12),
		}),
		resends: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "flotilla_lane_resends_total", Help: "Number of times a lane (ordered proposal stream) resent its batches to a shard.",
		}, []string{"shard"}),
	}
	if reg != nil {
		reg.MustRegister(m.batchMessages, m.resends)
	}
	return m
}

// Watch creates the counter of a shard with the value 0. Without that, a
// dashboard that shows increases would miss the first one.
func (m *Metrics) Watch(shard uint32) { m.resends.WithLabelValues(ShardLabel(shard)) }

// ShardLabel is the value of the label shard in metrics.
func ShardLabel(id uint32) string { return strconv.FormatUint(uint64(id), 10) }
