package lag

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/backlog"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxSeries limits the streams that a node names, and separately their readers.
const maxSeries = 1000

// collector reports the latest sample. It reads no store and sends no request.
type collector struct {
	streams func() []streamReport
	all     []*prometheus.Desc

	messages, seconds, missed, used   *prometheus.Desc
	readers, atRisk, unknown, omitted *prometheus.Desc
}

func newCollector(streams func() []streamReport) *collector {
	c := &collector{streams: streams}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc("flotilla_"+name, help, labels, nil)
		c.all = append(c.all, d)
		return d
	}
	stream, reader := []string{"tenant", "stream"}, []string{"tenant", "stream", "kind", "reader", "filter"}
	c.messages = desc("stream_reader_lag_messages",
		"Unread messages of a stream's reader or consumer group. A node names the 20 worst readers of each stream.", reader...)
	c.seconds = desc("stream_reader_lag_seconds", "Age of a reader's oldest unread message, or 0 if there is none.", reader...)
	c.missed = desc("stream_reader_missed_messages", "Unread messages of a reader that retention has removed.", reader...)
	c.used = desc("stream_reader_retention_used_ratio",
		"Part of a stream's maximum age or size that a reader's unread messages take. At 1, retention overtakes it.", reader...)
	c.readers = desc("stream_readers", "Readers of a stream in shards that this node leads, and among its clean sessions.", stream...)
	c.atRisk = desc("stream_readers_at_risk", "Readers whose unread messages take 75% of a stream's retention or more.", stream...)
	c.unknown = desc("stream_readers_unknown", "Readers whose lag is unknown, because a partition did not respond.", stream...)
	c.omitted = desc("stream_omitted_readers", "Readers of streams that have no series of their own.")
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.all {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	// A repeated series would fail the scrape. A tenant can have the name of one that is being removed, and a client
	// can choose the shortened ID of another as its own.
	seen, named := map[streamName]bool{}, map[[5]string]bool{}
	streams, total := c.streams(), 0
	share := max(1, maxSeries/max(1, len(streams)))
	for _, s := range streams {
		total += s.Count
		if s.Tenant = command.TenantName(s.Tenant); seen[s.streamName] || len(seen) == maxSeries {
			continue
		}
		seen[s.streamName] = true
		gauge(c.readers, float64(s.Count), s.Tenant, s.Name)
		gauge(c.atRisk, float64(s.AtRisk), s.Tenant, s.Name)
		gauge(c.unknown, float64(s.Unknown), s.Tenant, s.Name)
		for _, r := range s.Worst[:min(len(s.Worst), share)] {
			labels := [5]string{s.Tenant, s.Name, r.Kind, backlog.LabelValue(r.Name), backlog.LabelValue(r.Filter)}
			if r.Lag == nil || named[labels] {
				continue
			}
			named[labels] = true
			gauge(c.messages, float64(*r.Lag), labels[:]...)
			gauge(c.seconds, *r.LagS, labels[:]...)
			gauge(c.missed, float64(*r.Missed), labels[:]...)
			gauge(c.used, *r.RetentionUsed, labels[:]...)
		}
	}
	gauge(c.omitted, float64(total-len(named)))
}
