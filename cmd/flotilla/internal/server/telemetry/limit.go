package telemetry

import (
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// publisherShare is the ratio of a node's spans to one publisher's traced messages. With all their
	// deliveries, these messages take 30% of the spans.
	publisherShare = 40
	// countBits is the part of a counter that holds the count.
	countBits = 24
	countMask = 1<<countBits - 1
	tableSize = 4096
)

// counter counts uses of one tag, such as a second. Another tag starts from zero.
type counter struct{ word atomic.Uint64 }

// take adds n unless the count would exceed limit, and returns the count before. A refusal writes nothing, so
// a flood does not contend for the counter.
func (c *counter) take(tag, n, limit uint64) (before uint64, ok bool) {
	tag <<= countBits
	for {
		old := c.word.Load()
		before = 0
		if old&^countMask == tag {
			before = old & countMask
		}
		if before+n > limit {
			return before, false
		}
		if c.word.CompareAndSwap(old, tag|(before+n)) {
			return before, true
		}
	}
}

// exhaust makes take refuse the tag.
func (c *counter) exhaust(tag uint64) { c.word.Store(tag<<countBits | countMask) }

// table is a fixed number of counters. Keys that collide share one.
type table [tableSize]counter

func (t *table) of(hash uint64) *counter { return &t[hash%tableSize] }

// limits decides which sampled messages get spans.
type limits struct {
	maxSpans uint64
	node     counter
	// published and delivered count the traced messages of each publisher.
	published, delivered table
	// publishes and deliveries count the spans of each recent message.
	publishes, deliveries table
}

// ofPublisher takes one of a publisher's messages. The second is that of the message and not of the clock, so
// the node that delivers chooses the same messages as the node that received them.
func (l *limits) ofPublisher(t *table, tenant string, m *command.Message) bool {
	c := t.of(mix(xxhash.Sum64String(tenant), xxhash.Sum64String(m.Publisher)))
	_, ok := c.take(uint64(m.PublishedAt/1000), 1, max(1, l.maxSpans/publisherShare))
	return ok
}

func (l *limits) ofNode(spans uint64) bool {
	_, ok := l.node.take(uint64(time.Now().Unix()), spans, l.maxSpans)
	return ok
}

// publish takes the spans of a publish.
func (l *limits) publish(tenant string, m *command.Message, spans uint64) bool {
	return l.ofPublisher(&l.published, tenant, m) && l.ofNode(spans)
}

// repeated reports whether a recent publish had the same fingerprint.
func (l *limits) repeated(fingerprint uint64) bool {
	_, first := l.publishes.of(fingerprint).take(fingerprint>>countBits, 1, 1)
	return !first
}

// delivery takes the span of a delivery. limited distinguishes a rate limit from a large fan-out.
func (l *limits) delivery(tenant string, m *command.Message, fingerprint uint64) (ok, limited bool) {
	c, tag := l.deliveries.of(fingerprint), fingerprint>>countBits
	before, ok := c.take(tag, 1, session.MaxDeliverySpans)
	if !ok {
		return false, before == countMask
	}
	if before == 0 && !l.ofPublisher(&l.delivered, tenant, m) {
		c.exhaust(tag)
		return false, true
	}
	ok = l.ofNode(1)
	return ok, !ok
}
