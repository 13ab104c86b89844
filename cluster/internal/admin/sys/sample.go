package sys

import (
	runtimemetrics "runtime/metrics"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// sample is what a node says of itself for the sums over the cluster.
type sample struct {
	// Run tells one process of a node from the next, whose counters begin at 0.
	Run       int64 `json:"run"`
	NowMS     int64 `json:"now_ms"` // its wall clock
	UptimeS   int64 `json:"uptime_s"`
	Connected int   `json:"connected"`
	Inflight  int   `json:"inflight"`
	HeapBytes int64 `json:"heap_bytes"`
	// Counters are of this process.
	Counters Counters `json:"counters"`
	// Shards has the figures of the shards that the node leads. Only a leader's figures count.
	Shards map[uint32]shardFigures `json:"shards"`
	// Advertised lists the ports to which other nodes may redirect clients.
	Advertised []view.Listener `json:"advertised,omitempty"`
	// AdvertisedQUIC lists those that take QUIC.
	AdvertisedQUIC []view.Listener `json:"advertised_quic,omitempty"`
}

// Counters only grow while a process lives.
type Counters struct {
	PacketsIn   uint64 `json:"packets_in"`
	PacketsOut  uint64 `json:"packets_out"`
	PublishIn   uint64 `json:"publish_in"`
	PublishOut  uint64 `json:"publish_out"`
	Dropped     uint64 `json:"dropped"`
	BytesIn     uint64 `json:"bytes_in"`
	BytesOut    uint64 `json:"bytes_out"`
	Connections uint64 `json:"connections"` // with a session
	Sockets     uint64 `json:"sockets"`     // with and without one
}

// shardFigures are figures of a shard. Its counters are replicated, and so go on
// with the next leader.
type shardFigures struct {
	Term          uint64 `json:"term"`
	Sessions      int    `json:"sessions"`
	Offline       int    `json:"offline"`
	Subscriptions int    `json:"subscriptions"`
	Retained      int    `json:"retained"`
	RetainedBytes uint64 `json:"retained_bytes"`
	Inbox         uint64 `json:"inbox"`
	InboxBytes    uint64 `json:"inbox_bytes"`
	Expired       uint64 `json:"expired"`
	Shares        int    `json:"shares"`
	Inbound       int    `json:"inbound"`
}

func (s *Topics) sample() *sample {
	st := s.server.Stats()
	out := &sample{
		Run: s.Began.UnixNano(), NowMS: s.Now(), UptimeS: int64(time.Since(s.Began) / time.Second), Connected: st.Connections, Inflight: st.Inflight,
		HeapBytes: heapBytes(), Counters: s.Counters(), Shards: map[uint32]shardFigures{},
		Advertised: s.ports.Advertised(), AdvertisedQUIC: s.ports.AdvertisedQUIC(),
	}
	for _, l := range s.groups.LedShards() {
		shard := l.State.Stats()
		out.Shards[l.Shard] = figuresOf(l.Term, &shard)
	}
	return out
}

func figuresOf(term uint64, st *state.Stats) shardFigures {
	return shardFigures{
		Term: term, Sessions: st.Sessions, Offline: st.Sessions - st.Connected, Subscriptions: st.Subscriptions,
		Retained: st.RetainedMessages, RetainedBytes: st.RetainedBytes, Inbox: st.InboxMessages, InboxBytes: st.InboxBytes,
		Inbound: st.Inbound, Shares: st.Shares, Expired: st.SessionsExpired,
	}
}

// Counters returns the counts of this process. It reads them from the session server's metrics, so that
// nothing has to be counted twice.
func (s *Topics) Counters() Counters {
	families, err := s.metrics.Gather()
	if err != nil {
		return Counters{} // an inconsistent metric: no sums rather than wrong ones
	}
	sums := make(map[string]uint64, len(families))
	for _, f := range families {
		for _, m := range f.GetMetric() {
			sums[f.GetName()] += uint64(m.GetCounter().GetValue())
		}
	}
	opened := sums["flotilla_connections_opened_total"]
	return Counters{
		PacketsIn: sums["flotilla_packets_received_total"], PacketsOut: sums["flotilla_packets_sent_total"],
		PublishIn: sums["flotilla_publish_received_total"], PublishOut: sums["flotilla_publish_delivered_total"],
		Dropped: sums["flotilla_messages_dropped_total"],
		BytesIn: sums["flotilla_bytes_received_total"], BytesOut: sums["flotilla_bytes_sent_total"],
		Connections: opened, Sockets: opened + sums["flotilla_connect_rejected_total"],
	}
}

// heapBytes is what the heap holds, garbage included.
func heapBytes() int64 {
	s := []runtimemetrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	runtimemetrics.Read(s)
	if s[0].Value.Kind() != runtimemetrics.KindUint64 {
		return 0
	}
	return int64(s[0].Value.Uint64())
}

// Tee returns a registerer for the session server. It registers with reg, which may be nil, and with a new
// registry from which Topics read the counts again.
func Tee(reg prometheus.Registerer) (prometheus.Registerer, *prometheus.Registry) {
	own := prometheus.NewRegistry()
	if reg == nil {
		return own, own
	}
	return teeRegisterer{reg, own}, own
}

// teeRegisterer registers everything twice.
type teeRegisterer struct {
	prometheus.Registerer
	own *prometheus.Registry
}

// MustRegister implements prometheus.Registerer.
func (t teeRegisterer) MustRegister(cs ...prometheus.Collector) {
	t.Registerer.MustRegister(cs...)
	t.own.MustRegister(cs...)
}

// Register implements prometheus.Registerer.
func (t teeRegisterer) Register(c prometheus.Collector) error {
	if err := t.Registerer.Register(c); err != nil {
		return err
	}
	return t.own.Register(c)
}
