package stream

import (
	"math"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// maxSeries limits the partitions that a node names.
const maxSeries = 1000

// collector reports the partitions in the shards that this node leads. It reads no store.
type collector struct {
	groups *group.Set
	all    []*prometheus.Desc

	messages, bytes, appended, duplicates *prometheus.Desc
	delayed, delayedBytes, cancelled      *prometheus.Desc
	omitted                               *prometheus.Desc
}

func newCollector(groups *group.Set) *collector {
	c := &collector{groups: groups}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc("flotilla_"+name, help, labels, nil)
		c.all = append(c.all, d)
		return d
	}
	stream, delayed := []string{"tenant", "stream", "partition"}, []string{"tenant", "partition"}
	c.messages = desc("stream_messages", "Messages in a stream, in shards that this node leads.", stream...)
	c.bytes = desc("stream_bytes", "Size of the messages in a stream.", stream...)
	c.appended = desc("stream_appended_total", "Messages stored in a stream since it was created.", stream...)
	c.duplicates = desc("stream_duplicates_total", "Publishes that deduplication has left out of a stream.", stream...)
	c.delayed = desc("delayed_messages", "Delayed messages that are not published yet, in shards that this node leads.", delayed...)
	c.delayedBytes = desc("delayed_bytes", "Size of the delayed messages that are not published yet.", delayed...)
	c.cancelled = desc("delayed_cancelled_total", "Delayed messages that an operator has cancelled.", delayed...)
	c.omitted = desc("stream_omitted_partitions", "Partitions of streams and delayed messages without series, because a node names at most 1,000.")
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
	named, omitted := map[[3]string]bool{}, 0
	for _, l := range c.groups.LedShards() {
		for _, v := range l.State.Streams(state.StreamRef{}, math.MaxInt) {
			switch labels := [3]string{command.TenantName(v.Tenant), v.Name, strconv.Itoa(int(v.Partition.Index))}; {
			case named[labels]: // both halves of a split have it for a moment
			case len(named) == maxSeries:
				omitted++
			default:
				named[labels] = true
				c.collectPartition(ch, &v, labels[:])
			}
		}
	}
	ch <- prometheus.MustNewConstMetric(c.omitted, prometheus.GaugeValue, float64(omitted))
}

func (c *collector) collectPartition(ch chan<- prometheus.Metric, v *state.StreamView, labels []string) {
	put := func(d *prometheus.Desc, kind prometheus.ValueType, n uint64) {
		ch <- prometheus.MustNewConstMetric(d, kind, float64(n), labels...)
	}
	if v.Name == router.DelayedStream {
		labels = []string{labels[0], labels[2]}
		put(c.delayed, prometheus.GaugeValue, v.Messages)
		put(c.delayedBytes, prometheus.GaugeValue, v.Bytes)
		put(c.cancelled, prometheus.CounterValue, v.Cancelled)
		return
	}
	put(c.messages, prometheus.GaugeValue, v.Messages)
	put(c.bytes, prometheus.GaugeValue, v.Bytes)
	put(c.appended, prometheus.CounterValue, v.End.Offset-1)
	put(c.duplicates, prometheus.CounterValue, v.Duplicates)
}
