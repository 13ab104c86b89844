package quicport

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The subscriptions of data streams that a connection remembers. The messages of further ones go to the control
// stream.
const (
	maxFilters     = 256
	maxFilterBytes = 64 << 10
)

// stream is a bidirectional stream of a client.
type stream struct {
	*quic.Stream

	// Under routes.mu:
	// inFlight counts the answers that the stream awaits, its unacknowledged messages, and the packets that are
	// being written to it.
	inFlight int
	finished bool // the client sends no more on it
	stopped  bool // the client reads no more from it
}

// answer identifies a packet that the session owes.
type answer struct {
	kind mqtt.Type
	id   uint16
}

// subscription is a topic filter that a client has subscribed to on a data stream.
type subscription struct {
	filter string // as the session stores it
	match  string // without a $share prefix
	stream *stream
}

// topicRoute is the stream on which a topic has unacknowledged messages, and their number.
type topicRoute struct {
	stream  *stream
	unacked int
}

// routes chooses the stream for each packet to the client. Its maps are bounded by the range of packet identifiers,
// and are nil while they are empty.
type routes struct {
	// connacked is closed when CONNACK is being written.
	connacked chan struct{}
	control   *stream
	seed      maphash.Seed

	mu       sync.Mutex
	data     []*stream
	deadline time.Time
	closed   bool
	greeted  bool // connacked is closed
	// version is 0 if all messages go to the control stream. That is so for a client that accepts topic aliases,
	// because a new alias on one stream could overtake its former use on another.
	version       mqtt.Version
	answers       map[answer]*stream // of requests on data streams
	subscriptions []subscription
	filterBytes   int
	unacked       map[uint16]uint64 // the topic hash of each unacknowledged message, by packet identifier
	topics        map[uint64]topicRoute
}

func (r *routes) init(control *quic.Stream) *stream {
	r.connacked, r.control, r.seed = make(chan struct{}), &stream{Stream: control}, maphash.MakeSeed()
	return r.control
}

func (r *routes) add(qs *quic.Stream) *stream {
	s := &stream{Stream: qs}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.data = append(r.data, s)
	_ = s.SetWriteDeadline(r.deadline)
	if r.closed {
		_ = s.Close()
	}
	return s
}

// received notes a packet from the client, before the session can read it.
func (r *routes) received(s *stream, h head) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.stopped {
		s = r.control
	}
	switch h.kind {
	case mqtt.TypeConnect:
		if c, ok := decode(h.packet, 0).(*mqtt.Connect); ok && !r.greeted && c.TopicAliasMaximum == 0 {
			r.version = c.Version
		}
	case mqtt.TypePublish:
		switch h.qos {
		case 1:
			r.awaitLocked(s, mqtt.TypePuback, h.id)
		case 2:
			r.awaitLocked(s, mqtt.TypePubrec, h.id)
		}
	case mqtt.TypePuback:
		r.acknowledgedLocked(h.id)
	case mqtt.TypePubrec:
		r.acknowledgedLocked(h.id)
		if !h.refusal {
			r.awaitLocked(s, mqtt.TypePubrel, h.id)
		}
	case mqtt.TypePubrel:
		r.awaitLocked(s, mqtt.TypePubcomp, h.id)
	case mqtt.TypeSubscribe:
		r.awaitLocked(s, mqtt.TypeSuback, h.id)
		r.subscribeLocked(s, h.packet)
	case mqtt.TypeUnsubscribe:
		r.awaitLocked(s, mqtt.TypeUnsuback, h.id)
		r.subscribeLocked(s, h.packet)
	case mqtt.TypePingreq:
		r.awaitLocked(s, mqtt.TypePingresp, 0)
	}
}

// decode returns nil for a packet that is missing or invalid.
func decode(packet []byte, v mqtt.Version) mqtt.Packet {
	rd := mqtt.NewReader(bytes.NewReader(packet), mqtt.Limits{})
	rd.SetVersion(v)
	p, err := rd.Next()
	if err != nil {
		return nil
	}
	return p
}

// awaitLocked sends a future answer to s. If a client uses one packet identifier on two streams, the later wins.
func (r *routes) awaitLocked(s *stream, kind mqtt.Type, id uint16) {
	key := answer{kind, id}
	if former := r.takeAnswerLocked(key); former != nil {
		r.releaseLocked(former, 1)
	}
	if s == r.control {
		return
	}
	if r.answers == nil {
		r.answers = map[answer]*stream{}
	}
	r.answers[key] = s
	s.inFlight++
}

func (r *routes) takeAnswerLocked(key answer) *stream {
	s := r.answers[key]
	if delete(r.answers, key); len(r.answers) == 0 {
		r.answers = nil
	}
	return s
}

// subscribeLocked applies a SUBSCRIBE or an UNSUBSCRIBE.
func (r *routes) subscribeLocked(s *stream, packet []byte) {
	if r.version == 0 || s == r.control && len(r.subscriptions) == 0 {
		return
	}
	forget := func(filter string) {
		r.forgetLocked(func(sub subscription) bool { return sub.filter == filter })
	}
	switch p := decode(packet, r.version).(type) {
	case *mqtt.Unsubscribe:
		for _, filter := range p.Filters {
			forget(router.CanonicalFilter(filter))
		}
	case *mqtt.Subscribe:
		for _, f := range p.Filters {
			filter := router.CanonicalFilter(f.Filter)
			forget(filter)
			_, match, _, err := router.SplitShare(filter)
			fits := len(r.subscriptions) < maxFilters && r.filterBytes+len(filter) <= maxFilterBytes
			if err == nil && fits && s != r.control {
				r.subscriptions = append(r.subscriptions, subscription{filter, match, s})
				r.filterBytes += len(filter)
			}
		}
	}
}

func (r *routes) forgetLocked(which func(subscription) bool) {
	r.subscriptions = slices.DeleteFunc(r.subscriptions, func(sub subscription) bool {
		if !which(sub) {
			return false
		}
		r.filterBytes -= len(sub.filter)
		return true
	})
}

// choose returns the stream for a packet to the client. The caller releases it when the packet is written.
func (r *routes) choose(h head) *stream {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.control
	switch {
	case h.kind == mqtt.TypeConnack && !r.greeted:
		r.greeted = true
		close(r.connacked)
	case h.kind == mqtt.TypePublish && r.version != 0:
		s = r.deliverLocked(h)
	default:
		if asker := r.takeAnswerLocked(answer{h.kind, h.id}); asker != nil {
			return asker // inFlight has counted it since the request
		}
	}
	s.inFlight++
	return s
}

// deliverLocked returns the stream of the oldest subscription that matches a message. But a topic keeps its stream
// while it has unacknowledged messages there, so that later messages cannot overtake them.
func (r *routes) deliverLocked(h head) *stream {
	hash := maphash.Bytes(r.seed, h.topic)
	if h.qos > 0 {
		r.acknowledgedLocked(h.id) // an identifier is used again only when its message is complete
	}
	route := r.topics[hash]
	if route.stream == nil {
		route.stream = r.control
		matches := func(sub subscription) bool { return router.Matches(sub.match, h.topic) }
		if i := slices.IndexFunc(r.subscriptions, matches); i >= 0 {
			route.stream = r.subscriptions[i].stream
		}
	}
	if h.qos > 0 {
		if r.unacked == nil {
			r.unacked, r.topics = map[uint16]uint64{}, map[uint64]topicRoute{}
		}
		route.unacked++
		route.stream.inFlight++
		r.unacked[h.id], r.topics[hash] = hash, route
	}
	return route.stream
}

func (r *routes) acknowledgedLocked(id uint16) {
	hash, ok := r.unacked[id]
	if !ok {
		return
	}
	route := r.topics[hash]
	route.unacked--
	r.topics[hash] = route
	if route.unacked == 0 {
		delete(r.topics, hash)
	}
	if delete(r.unacked, id); len(r.unacked) == 0 {
		r.unacked, r.topics = nil, nil
	}
	r.releaseLocked(route.stream, 1)
}

// release says that n packets have been written to s.
func (r *routes) release(s *stream, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseLocked(s, n)
}

// releaseLocked closes a data stream that neither side needs any more, so that the client may open another.
func (r *routes) releaseLocked(s *stream, n int) {
	if s.inFlight -= n; s.finished && s.inFlight == 0 {
		r.data = slices.DeleteFunc(r.data, func(other *stream) bool { return other == s })
		_ = s.Close() // it fails only if the client has stopped the stream
	}
}

// finished notes that the client has closed its side of a data stream. Its subscriptions move to the control stream.
func (r *routes) finished(s *stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.finished = true
	r.forgetLocked(func(sub subscription) bool { return sub.stream == s })
	r.releaseLocked(s, 0)
}

// stopped notes that the client no longer reads a data stream, and reports whether that may lose packets.
func (r *routes) stopped(s *stream) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.stopped = true
	r.forgetLocked(func(sub subscription) bool { return sub.stream == s })
	return s.inFlight > 0
}

func (r *routes) setDeadline(t time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deadline = t
	_ = r.control.SetWriteDeadline(t)
	for _, s := range r.data {
		_ = s.SetWriteDeadline(t)
	}
}

// closeAll sends FIN on every stream.
func (r *routes) closeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, s := range r.data {
		_ = s.Close()
	}
	_ = r.control.Close()
}
