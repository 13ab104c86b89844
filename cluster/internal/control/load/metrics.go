package load

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
)

// collector reports the load at each scrape. Only a shard's leader reports it, so that sums over nodes are
// right.
type collector struct {
	m                                       *Meter
	gateway, store, busy, sessions, hotSlot *prometheus.Desc
}

func newCollector(m *Meter) *collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("flotilla_"+name, help, labels, nil)
	}
	return &collector{
		m: m,
		gateway: desc("gateway_utilization", "The highest of CPU, memory and connections, each relative to its "+
			"limit. Only gateway nodes report it."),
		store: desc("store_utilization", "The highest of CPU, memory and disk, each relative to its limit. "+
			"Only store nodes report it."),
		busy: desc("shard_busy_ratio", "Share of the last minute spent applying entries, for a shard that "+
			"this node leads.", "shard"),
		sessions: desc("shard_sessions", "Sessions in a shard that this node leads.", "shard"),
		hotSlot: desc("shard_hot_slot_ratio", "Share of the load that one slot causes in a shard that this "+
			"node leads, or 0 if no slot causes more than half.", "shard"),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.gateway, c.store, c.busy, c.sessions, c.hotSlot} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	r := c.m.report()
	if u := r.Node.GatewayUtilization; u != nil {
		gauge(c.gateway, *u)
	}
	if u := r.Node.StoreUtilization; u != nil {
		gauge(c.store, *u)
	}
	for _, s := range r.Shards {
		label, share := lane.ShardLabel(s.ID), 0.0
		if s.Hot != nil {
			share = s.Hot.Share
		}
		gauge(c.busy, s.Busy, label)
		gauge(c.sessions, float64(s.Sessions), label)
		gauge(c.hotSlot, share, label)
	}
}
