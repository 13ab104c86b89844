package peer

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
)

// collector reads the counters of the links when they are asked for, so that
// counting costs the links nothing more.
type collector struct {
	l   *Links
	reg prometheus.Registerer

	up, queued, pending, rtt *prometheus.Desc
	frames, bytes, writes    *prometheus.Desc
	breaks, dropped, unknown *prometheus.Desc
}

var _ prometheus.Collector = (*collector)(nil)

func register(l *Links) *collector {
	peer := []string{"peer"}
	dir := []string{"peer", "dir"}
	desc := func(name, help string, labels []string) *prometheus.Desc {
		return prometheus.NewDesc("flotilla_peer_"+name, help, labels, nil)
	}
	c := &collector{
		l: l, reg: l.o.Registerer,
		up:      desc("link_up", "1 while the outgoing link to a node is established.", peer),
		queued:  desc("queued_bytes", "Bytes queued for sending to a node.", peer),
		pending: desc("pending_calls", "RPCs awaiting a reply from a node.", peer),
		rtt:     desc("rtt_seconds", "Latest heartbeat round-trip time to a node, including queueing.", peer),
		frames:  desc("frames_total", "Frames (cluster protocol messages) sent (out) and received (in) on the link that this node opened to a peer.", dir),
		bytes:   desc("bytes_total", "Bytes sent (out) and received (in) on the link that this node opened to a peer.", dir),
		writes:  desc("writes_total", "Write calls on the outgoing link to a node.", peer),
		breaks:  desc("link_breaks_total", "Number of times an established link to a node broke.", peer),
		dropped: desc("frames_dropped_total", "Queued frames that were dropped when the link to a node broke.", peer),
		unknown: desc("frames_unknown_total", "One-way frames (not RPCs) that this node ignored because it does not know their type, as when a newer version sends them.", nil),
	}
	if c.reg == nil {
		return c
	}
	if err := c.reg.Register(c); err != nil {
		var are prometheus.AlreadyRegisteredError
		if !errors.As(err, &are) || !c.reg.Unregister(are.ExistingCollector) || c.reg.Register(c) != nil {
			l.lg.Warn("failed to register peer metrics", zap.Error(err))
		}
	}
	return c
}

func (c *collector) unregister() {
	if c.reg != nil {
		c.reg.Unregister(c)
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.up, c.queued, c.pending, c.rtt, c.frames, c.bytes, c.writes, c.breaks, c.dropped, c.unknown} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	counter(c.unknown, c.l.unknown.Load())
	for _, s := range c.l.Stats() {
		up := 0.0
		if s.Up {
			up = 1
		}
		gauge(c.up, up, s.Node)
		gauge(c.queued, float64(s.QueuedBytes), s.Node)
		gauge(c.pending, float64(s.PendingCalls), s.Node)
		gauge(c.rtt, s.RTT.Seconds(), s.Node)
		counter(c.frames, s.FramesSent, s.Node, "out")
		counter(c.frames, s.FramesReceived, s.Node, "in")
		counter(c.bytes, s.BytesSent, s.Node, "out")
		counter(c.bytes, s.BytesReceived, s.Node, "in")
		counter(c.writes, s.Writes, s.Node)
		counter(c.breaks, s.Breaks, s.Node)
		counter(c.dropped, s.Dropped, s.Node)
	}
}
