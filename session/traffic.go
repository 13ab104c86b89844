package session

import "time"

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

// EachClient calls f for the connected clients of a tenant, in no order, until f returns false.
func (s *Server) EachClient(tenant string, f func(ClientInfo) bool) {
	for _, c := range s.reg.all() {
		if c.params.ref.Tenant == tenant && !f(c.info()) {
			return
		}
	}
}

// EachClosedClient calls f for each client of a tenant that published recently over connections that are now
// closed, with the last of them and their combined rates. It returns the period that the rates cover.
func (s *Server) EachClosedClient(tenant string, f func(last ClientInfo, messageRate, byteRate float64)) time.Duration {
	return s.closedTraffic.Each(s.now(), tenant, f)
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
