package session

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/internal/stats"
)

// connTraffic holds the counters of a connection. Conn.mu guards them, except that the reader owns in.Pending.
type connTraffic struct {
	in, out stats.Meter
	denied  atomic.Uint32
	watched bool     // the connection is in the server's slowWatch
	slow    bool     // it counts in flotilla_slow_consumers
	backlog *backlog // nil unless the last check found unacknowledged messages
}

// Traffic describes the activity of a connection. "In" is what the client has sent. Messages are PUBLISH packets,
// bytes are those of all packets, and rates are per second over the last 5 to 10 s.
type Traffic struct {
	MessagesIn, MessagesOut, BytesIn, BytesOut                 uint64
	MessagesInRate, MessagesOutRate, BytesInRate, BytesOutRate float64
	// Denied counts the publishes and subscriptions that the ACL denied.
	Denied uint64
	// OldestUnacked is how long the oldest unacknowledged QoS 1 or 2 message has waited for this connection.
	OldestUnacked time.Duration
	// Slow is set if that is Limits.SlowAfter or more, or if the queue of a clean session exceeds its limit.
	Slow bool
}

// countIn counts a batch of packets. It runs on the reader.
func (s *Server) countIn(c *Conn, n int) {
	c.mIn.Add(float64(n))
	now := s.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic.in.Add(now, n)
}

// countOut counts a write. The caller holds c.mu.
func (s *Server) countOut(c *Conn, n int) {
	c.mOut.Add(float64(n))
	c.traffic.out.Add(s.now(), n)
}

// countInput counts what the reader has read so far. The reader calls it before it waits.
func (c *Conn) countInput() {
	if c.inBytes > 0 {
		c.srv.countIn(c, c.inBytes)
		c.inBytes = 0
	}
}

func (c *Conn) trafficLocked() *Traffic {
	t, now, wall := &c.traffic, c.srv.now(), c.srv.cfg.Clock()
	age := wall.Sub(c.connectedAt)
	in, out := t.in.Read(now, age), t.out.Read(now, age)
	oldest := c.oldestUnackedLocked(now, wall)
	return &Traffic{
		MessagesIn: in.Messages, MessagesOut: out.Messages + uint64(t.out.Pending), BytesIn: in.Bytes, BytesOut: out.Bytes,
		MessagesInRate: in.MessageRate, MessagesOutRate: out.MessageRate, BytesInRate: in.ByteRate, BytesOutRate: out.ByteRate,
		Denied: uint64(t.denied.Load()), OldestUnacked: oldest, Slow: c.queue.slow || c.srv.overdue(oldest),
	}
}

// EachClient calls f for the connected clients of a tenant, in no order, until f returns false.
func (s *Server) EachClient(tenant string, f func(ClientInfo) bool) {
	for _, c := range s.reg.all() {
		if c.ref.Tenant == tenant && !f(c.info()) {
			return
		}
	}
}

// TopicRate is the estimated rate, per second, at which the clients of a node publish to a topic. The bytes are
// those of the PUBLISH packets.
type TopicRate struct {
	Topic                 string
	MessageRate, ByteRate float64
}

// TopicRates returns the topics of a tenant that occur in a sample of the last 5 to 10 s, in no order.
func (s *Server) TopicRates(tenant string) []TopicRate {
	rates := s.topics.Rates(tenant)
	out := make([]TopicRate, len(rates))
	for i, r := range rates {
		out[i] = TopicRate(r)
	}
	return out
}
