package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// SpanRecorder records spans of sampled messages for distributed tracing. Its methods, and those of its spans,
// may run under a connection's lock. They must not block, change a message or keep its slices.
type SpanRecorder interface {
	// StartPublish returns nil if the message is not sampled.
	StartPublish(tenant string, m *command.Message) PublishSpan
	// StartDelivery is called when a PUBLISH is in a subscriber's outbox. It returns nil if the message is not
	// sampled.
	StartDelivery(tenant string, m *command.Message, d SpanDelivery) DeliverySpan
}

// PublishSpan is the span of one inbound message. Its methods may be called concurrently.
type PublishSpan interface {
	// Routed reports that the node has passed the message on, and waits for the outcome. It may follow End.
	Routed()
	// End is called once. o is nil for a QoS 0 message whose outcome nobody waits for.
	End(o *Outcome)
}

// SpanDelivery describes one copy of a message for one subscriber.
type SpanDelivery struct {
	ClientID    string
	QoS         byte
	Retain, Dup bool
}

// DeliverySpan is the span of one copy of a message for one subscriber.
type DeliverySpan interface {
	// End is called once. code is that of the subscriber's PUBACK or PUBREC, if it sent one.
	End(how DeliveryEnd, code mqtt.ReasonCode)
}

// DeliveryEnd says why the span of a delivery ends.
type DeliveryEnd string

// The ends of a delivery span.
const (
	// DeliverySent means that the span does not wait: the message has QoS 0, or too many spans are waiting.
	DeliverySent         DeliveryEnd = "sent"
	DeliveryAcknowledged DeliveryEnd = "acknowledged"
	DeliveryRejected     DeliveryEnd = "rejected"
	DeliveryTimedOut     DeliveryEnd = "timeout"
	DeliveryDisconnected DeliveryEnd = "disconnected"
)

const (
	// MaxDeliverySpans is how many deliveries of one message a node records.
	MaxDeliverySpans = 10
	// spanAckTimeout ends the span of a delivery that is not acknowledged, because only a span that has ended
	// is exported. It has no effect on the delivery.
	spanAckTimeout = 30 * time.Second
	// maxWaitingSpans and maxWaitingSpansPerConn limit the spans that wait for an acknowledgement.
	maxWaitingSpans, maxWaitingSpansPerConn = 4096, 64
)

// spans holds the delivery spans that wait for an acknowledgement. They are not in Conn, so that a connection
// needs no memory for them.
type spans struct {
	recorder SpanRecorder
	// hints counts the waiting spans by connection ID, so that most acknowledgements take no lock.
	hints [4096]atomic.Int32

	mu      sync.Mutex // a leaf; it may be acquired under Conn.mu
	waiting map[uint64][]*waitingSpan
	total   int
}

type waitingSpan struct {
	span     DeliverySpan
	packetID uint16
	timer    *time.Timer
}

// recordSpans turns spans on if the configuration has a recorder.
func (n *node) recordSpans() {
	if n.cfg.Spans != nil {
		n.spans = &spans{recorder: n.cfg.Spans, waiting: make(map[uint64][]*waitingSpan)}
		n.be.Publisher = spanPublisher{Publisher: n.be.Publisher, spans: n.spans}
	}
}

// SpanPublisher returns p with a span around each sampled publish, for messages that do not come from a
// connection. Without a SpanRecorder it returns p.
func (s *Server) SpanPublisher(p Publisher) Publisher {
	if s.spans == nil {
		return p
	}
	return spanPublisher{Publisher: p, spans: s.spans}
}

// spanPublisher records a span around each sampled publish.
type spanPublisher struct {
	Publisher
	*spans
}

func (p spanPublisher) Publish(ctx context.Context, tenant string, m *command.Message, done func(Outcome)) {
	p.publish(ctx, p.Publisher.Publish, tenant, m, done)
}

type publishFn func(ctx context.Context, tenant string, m *command.Message, done func(Outcome))

// publish calls next, within a span if the message is sampled. s may be nil.
func (s *spans) publish(ctx context.Context, next publishFn, tenant string, m *command.Message, done func(Outcome)) {
	var span PublishSpan
	if s != nil {
		span = s.recorder.StartPublish(tenant, m)
	}
	switch {
	case span == nil:
		next(ctx, tenant, m, done)
	case done == nil: // a callback would change how the backend treats a QoS 0 message
		next(ctx, tenant, m, nil)
		span.End(nil)
	default:
		next(ctx, tenant, m, endSpan(span, done))
		span.Routed()
	}
}

func (p spanPublisher) Receive(
	ctx context.Context, ref command.SessionRef, pid uint16, m *command.Message, done func(Outcome),
) {
	span := p.recorder.StartPublish(ref.Tenant, m)
	if span == nil {
		p.Publisher.Receive(ctx, ref, pid, m, done)
		return
	}
	p.Publisher.Receive(ctx, ref, pid, m, endSpan(span, done))
	span.Routed()
}

func endSpan(span PublishSpan, done func(Outcome)) func(Outcome) {
	return func(o Outcome) {
		told := o
		if code, err := publishCode(o, mqtt.TypePuback); err == nil {
			told.Code, told.Err = code, nil
		}
		span.End(&told)
		done(o)
	}
}

func (s *spans) sent(c *connParams, m *command.Message, p *mqtt.Publish) {
	d := SpanDelivery{ClientID: c.ident.ClientID, QoS: p.QoS, Retain: p.Retain, Dup: p.Dup}
	span := s.recorder.StartDelivery(c.ident.Tenant, m, d)
	if span != nil && (p.QoS == 0 || !s.wait(c.id, p.PacketID, span)) {
		span.End(DeliverySent, 0)
	}
}

// wait keeps a span until its packet is acknowledged. It returns false if too many spans are waiting.
func (s *spans) wait(conn uint64, packetID uint16, span DeliverySpan) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total >= maxWaitingSpans || len(s.waiting[conn]) >= maxWaitingSpansPerConn {
		return false
	}
	w := &waitingSpan{span: span, packetID: packetID}
	w.timer = time.AfterFunc(spanAckTimeout, func() {
		s.end(conn, func(other *waitingSpan) bool { return other == w }, DeliveryTimedOut, 0)
	})
	s.waiting[conn] = append(s.waiting[conn], w)
	s.total++
	s.hint(conn).Add(1)
	return true
}

func (s *spans) hint(conn uint64) *atomic.Int32 { return &s.hints[conn%uint64(len(s.hints))] }

func (s *spans) acked(conn uint64, packetID uint16, code mqtt.ReasonCode) {
	how := DeliveryAcknowledged
	if code.Failed() {
		how = DeliveryRejected
	}
	s.end(conn, func(w *waitingSpan) bool { return w.packetID == packetID }, how, code)
}

// end ends the waiting spans of a connection that match.
func (s *spans) end(conn uint64, match func(*waitingSpan) bool, how DeliveryEnd, code mqtt.ReasonCode) {
	if s.hint(conn).Load() == 0 {
		return
	}
	var ended []*waitingSpan
	s.mu.Lock()
	left := slices.DeleteFunc(s.waiting[conn], func(w *waitingSpan) bool {
		if !match(w) {
			return false
		}
		ended = append(ended, w)
		return true
	})
	if len(left) == 0 {
		delete(s.waiting, conn)
	} else {
		s.waiting[conn] = left
	}
	s.total -= len(ended)
	s.hint(conn).Add(-int32(len(ended)))
	s.mu.Unlock()
	for _, w := range ended {
		w.timer.Stop()
		w.span.End(how, code)
	}
}
