package backlog

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// queueGauges are the gauges that every named queue has.
type queueGauges struct{ messages, bytes, age *prometheus.Desc }

// collector reports the latest sample. It takes no lock and reads no store.
type collector struct {
	sampler *sampler
	all     []*prometheus.Desc

	share, session                            queueGauges
	assigned, members                         *prometheus.Desc
	deadLetters, omittedDeadLetters           *prometheus.Desc
	rejected, sentQoS0, retrying              *prometheus.Desc
	omittedQueues, omittedMessages, sampleAge *prometheus.Desc
}

func newCollector(s *sampler) *collector {
	c := &collector{sampler: s}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc("flotilla_"+name, help, labels, nil)
		c.all = append(c.all, d)
		return d
	}
	share := []string{"tenant", "share", "partition"}
	session := []string{"tenant", "client_id", "state"}
	c.share.messages = desc("share_backlog_messages",
		"Messages of a shared subscription that wait or that a member has not acknowledged, in shards that this node leads. "+
			"Partition 0 of a consumer group also counts the group's unread messages in its stream.", share...)
	c.share.bytes = desc("share_backlog_bytes", "Size of the backlog of a shared subscription, without a consumer group's unread messages.", share...)
	c.share.age = desc("share_oldest_message_age_seconds",
		"Age of the oldest message in the backlog of a shared subscription, or 0 if there is none.", share...)
	c.assigned = desc("share_assigned_messages",
		"Messages in the backlog of a shared subscription that members hold and have not acknowledged.", share...)
	c.members = desc("share_connected_members",
		"Connected members of a shared subscription. Each partition counts all of them.", share...)
	c.deadLetters = desc("share_dead_letters",
		"Dead letters of a declared queue, in shards that this node leads. They are not part of its backlog.", share...)
	c.rejected = desc("share_rejected_total", "Messages of a declared queue that a member has answered with an error code.", share...)
	c.sentQoS0 = desc("share_sent_qos0_total",
		"Messages of a declared queue that were sent with QoS 0, and so were finished without an acknowledgement.", share...)
	c.retrying = desc("share_retrying_messages", "Messages in the backlog of a declared queue that wait for another attempt.", share...)
	c.session.messages = desc("session_backlog_messages",
		"Waiting and unacknowledged messages of one of the largest session queues, in shards that this node leads.", session...)
	c.session.bytes = desc("session_backlog_bytes", "Size of one of the largest session queues.", session...)
	c.session.age = desc("session_oldest_message_age_seconds",
		"Age of the oldest message in one of the largest session queues.", session...)
	c.omittedQueues = desc("backlog_omitted_queues",
		"Queues that have no backlog series of their own, by kind: share or session. Empty session queues are not counted.", "kind")
	c.omittedMessages = desc("backlog_omitted_messages", "Messages in the queues that have no backlog series of their own.", "kind")
	c.omittedDeadLetters = desc("backlog_omitted_dead_letters",
		"Dead letters of the declared queues that have no series of their own.")
	c.sampleAge = desc("backlog_sample_age_seconds", "Seconds since this node measured the backlogs that it reports.")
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
	sa, led := c.sampler.last.Load(), c.sampler.led()
	valid := make([]bool, len(sa.sources))
	var shares, sessions total
	var deadLetters uint64
	for i, o := range sa.omitted {
		if valid[i] = slices.Contains(led, sa.sources[i]); valid[i] {
			shares = total{shares.queues + o.shares.queues, shares.messages + o.shares.messages}
			sessions = total{sessions.queues + o.sessions.queues, sessions.messages + o.sessions.messages}
			deadLetters += o.deadLetters
		}
	}
	for kind, t := range map[string]total{"share": shares, "session": sessions} {
		gauge(c.omittedQueues, float64(t.queues), kind)
		gauge(c.omittedMessages, float64(t.messages), kind)
	}
	gauge(c.omittedDeadLetters, float64(deadLetters))
	gauge(c.sampleAge, time.Since(sa.at).Seconds())
	for i := range sa.queues {
		q, gauges := &sa.queues[i], c.session
		if !valid[q.shard] {
			continue
		}
		if q.Share {
			gauges = c.share
			gauge(c.assigned, float64(q.Assigned), q.labels[:]...)
			gauge(c.members, float64(q.Consumers), q.labels[:]...)
		}
		if q.Declared {
			gauge(c.deadLetters, float64(q.DeadLetters), q.labels[:]...)
			gauge(c.retrying, float64(q.Retrying), q.labels[:]...)
			ch <- prometheus.MustNewConstMetric(c.rejected, prometheus.CounterValue, float64(q.Rejected), q.labels[:]...)
			ch <- prometheus.MustNewConstMetric(c.sentQoS0, prometheus.CounterValue, float64(q.SentQoS0), q.labels[:]...)
		}
		gauge(gauges.messages, float64(q.Messages), q.labels[:]...)
		gauge(gauges.bytes, float64(q.Bytes), q.labels[:]...)
		gauge(gauges.age, q.age.Round(time.Millisecond).Seconds(), q.labels[:]...)
	}
}
