package publish

import (
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Message is a planned message. Nothing changes it after its construction.
type Message struct {
	*command.Message
	Tenant string
	Plan   Plan
	// Flow is nil unless the message comes from a connection.
	Flow *Flow
	// Keys is the result of Match.OrderKeys for the message of a client, and otherwise nil.
	Keys []router.OrderKey
}

// stopsAtRefusal reports whether the publisher resends the message if it or an earlier one is refused.
func (m *Message) stopsAtRefusal() bool {
	return m.QoS > 0 && m.Flow != nil && m.Flow.ResendsRefused
}

// earlierFailure returns the outcome of a message that would overtake a resend of its connection, or nil.
func (m *Message) earlierFailure() *session.Outcome {
	if m.QoS > 0 && m.Flow != nil {
		return m.Flow.failure.Load()
	}
	return nil
}

// Node is the node on which a Sequencer runs.
type Node interface {
	// MayRoute reports whether the routing lease is valid. If not, AwaitRouting blocks until it is.
	MayRoute() bool
	AwaitRouting() error
	// Extension returns how much longer a message may wait that has reached its time limit.
	Extension(limit time.Duration) time.Duration
	// Go runs fn on a goroutine that is joined when the node stops.
	Go(fn func())
}

// Sequencer decides when a message starts. It enforces four rules (I4, I56):
//
//  1. A message starts only when no earlier message of its flow and topic can still be on another path.
//  2. A failure fails every later message that the client will resend.
//  3. A flow is unfinished while one of its messages is in flight, so that its will follows them.
//  4. Rules 1 and 2 also hold across the topics of an order key. See turn.
//
// A direct message of an idle topic is only counted. All others pass through the queue of their topic.
type Sequencer struct {
	node    Node
	seed    maphash.Seed
	queued  atomic.Int64 // messages in queues
	held    atomic.Int64 // bytes of those that count against maxHeldBytes
	strands sync.Pool
	stripes [32]stripe
	turns   [32]turns // by the hash of the publisher
}

// stripe holds the topics with one hash. Its lock also guards their queues, entries and strands.
type stripe struct {
	mu      sync.Mutex
	queues  map[topicKey]*queue
	strands map[uint64]*strand
}

// topicKey identifies a queue. Each source has its own, or the messages of a shard could fill the window of its pump
// while they wait for a relayed message that the same pump has yet to send.
type topicKey struct {
	tenant, topic string
	source        Source
}

// NewSequencer returns a Sequencer without messages.
func NewSequencer(node Node) *Sequencer {
	s := &Sequencer{node: node, seed: maphash.MakeSeed()}
	for i := range s.stripes {
		s.stripes[i].queues, s.stripes[i].strands = map[topicKey]*queue{}, map[uint64]*strand{}
	}
	s.strands.New = func() any {
		st := &strand{seq: s}
		st.confirm = st.confirmed
		return st
	}
	return s
}

// Queued returns the number of messages in queues.
func (s *Sequencer) Queued() int { return int(s.queued.Load()) }

// lock locks the stripe of a topic, and returns the topic's hash.
func (s *Sequencer) lock(topic []byte) (*stripe, uint64) {
	hash := maphash.Bytes(s.seed, topic)
	sp := &s.stripes[hash%uint64(len(s.stripes))]
	sp.mu.Lock()
	return sp, hash
}

// Bypass reports whether the caller may route a message itself, at once. It must then call the result in place of
// done. Otherwise it must pass the message to Enqueue.
func (s *Sequencer) Bypass(m *Message, done func(session.Outcome)) (func(session.Outcome), bool) {
	counted := !m.Plan.AtMostOnce() && m.Plan.source != TopicShard
	if m.Plan.Stores() || !counted && s.queued.Load() == 0 {
		return done, !m.Plan.Stores()
	}
	sp, topic := s.lock(m.Topic)
	defer sp.mu.Unlock()
	idle := sp.queues[topicKey{m.Tenant, string(m.Topic), m.Plan.source}] == nil && m.earlierFailure() == nil
	if !idle || !counted {
		return done, idle
	}
	if m.Keys != nil {
		t := s.newTurn(m, Direct)
		if !t.takeIfFree() {
			return done, false
		}
		return joinDirectLocked(s.joinLocked(sp, topic, m), t.endBefore(done)), true
	}
	return joinDirectLocked(s.joinLocked(sp, topic, m), done), true
}

// joinDirectLocked counts the last message of a strand as direct, until the result is called in place of done.
func joinDirectLocked(st *strand, done func(session.Outcome)) func(session.Outcome) {
	number := st.last
	st.direct++
	return func(out session.Outcome) {
		st.leaveDirect(number, out)
		done(out)
	}
}

// Unconfirmed counts one command or forward of an AtMostOnce message, because its outcome does not wait for all of
// them. The result must be called once, when the target has answered.
func (s *Sequencer) Unconfirmed(m *Message) func(command.Result, uint64, error) {
	sp, topic := s.lock(m.Topic)
	defer sp.mu.Unlock()
	st := s.joinLocked(sp, topic, m)
	st.direct++
	return st.confirm
}

// LooksUp reports whether the messages of clients on a topic wait for route lookups.
func (s *Sequencer) LooksUp(tenant string, topic []byte) bool {
	if s.queued.Load() == 0 {
		return false
	}
	sp, _ := s.lock(topic)
	defer sp.mu.Unlock()
	q := sp.queues[topicKey{tenant, string(topic), Client}]
	return q != nil && q.lookups > 0
}

// Retaining returns nil, or a channel that is closed when a flow's retained messages on a topic have left its queue.
// It serves a retained message that takes no path of the Sequencer, and must not be replaced by an older one.
func (s *Sequencer) Retaining(flow *Flow, tenant string, topic []byte) <-chan struct{} {
	sp, _ := s.lock(topic)
	defer sp.mu.Unlock()
	q := sp.queues[topicKey{tenant, string(topic), Client}]
	if q == nil {
		return nil
	}
	for _, e := range slices.Backward(q.list) {
		if e.Flow == flow && e.Retain {
			if e.left == nil {
				e.left = make(chan struct{})
			}
			return e.left
		}
	}
	return nil
}

// strand is the messages in flight that must keep their order: those of one publisher and topic, either with QoS 0 or
// above. It is pooled together with its callback, so a QoS 0 message allocates neither.
type strand struct {
	seq     *Sequencer
	confirm func(command.Result, uint64, error)

	stripe  *stripe
	key     uint64
	flow    *Flow
	size    int    // messages in flight
	direct  int    // those of them that this node has sent to their targets
	last    uint64 // numbers the messages
	blocked *queue // waits until direct is 0

	// failure applies to the messages with numbers above failedFrom, up to failedTo. Later ones may be resends, unless
	// they belong to the same Flow.
	failure              *session.Outcome
	failedFrom, failedTo uint64
}

// joinLocked adds a message to its strand, where it has the number last.
func (s *Sequencer) joinLocked(sp *stripe, topic uint64, m *Message) *strand {
	key := topic ^ uint64(m.Plan.source)<<56
	if m.Flow != nil {
		key ^= m.Flow.client
	} else {
		key ^= maphash.Comparable(s.seed, command.SessionKey{Tenant: m.Tenant, ClientID: m.Publisher})
	}
	if m.Plan.source == Client { // a will has an epoch too, but follows the QoS 2 messages of its session
		key ^= m.Epoch<<1 | uint64(min(m.QoS, 1))
	}
	st := sp.strands[key]
	if st == nil {
		st = s.strands.Get().(*strand)
		st.stripe, st.key, st.flow, sp.strands[key] = sp, key, m.Flow, st
		st.flow.hold()
	}
	st.size++
	st.last++
	return st
}

// failLocked fails the messages after the one with this number, and then also those that its flow has yet to start.
// With the number 0, an unconfirmed QoS 0 message fails only those that wait for it.
func (st *strand) failLocked(number uint64, out session.Outcome) {
	if planted("failure-spares-later-messages") {
		return
	}
	if st.failure == nil || number < st.failedFrom {
		st.failedFrom = number
	}
	if st.failure, st.failedTo = &out, st.last; st.flow != nil && number != 0 {
		st.flow.failure.CompareAndSwap(nil, &out)
	}
}

func (st *strand) confirmed(_ command.Result, _ uint64, err error) {
	if err != nil && errors.Is(err, ErrTargetGone) {
		err = nil
	}
	st.leaveDirect(0, session.Outcome{Err: err})
}

// leaveDirect removes a message that this node has sent to its targets.
func (st *strand) leaveDirect(number uint64, out session.Outcome) {
	st.stripe.mu.Lock()
	failed := out.Err != nil || out.Code == mqtt.QuotaExceeded && st.flow != nil && st.flow.ResendsRefused
	if st.direct--; failed {
		st.failLocked(number, session.Outcome{Code: out.Code, Err: out.Err})
	}
	var q *queue
	if st.direct == 0 || failed {
		q, st.blocked = st.blocked, nil
	}
	if st.leaveUnlock(); q != nil {
		q.stripe.mu.Lock()
		q.runUnlock()
	}
}

// leaveUnlock removes a message, and unlocks the stripe.
func (st *strand) leaveUnlock() {
	sp, flow := st.stripe, st.flow
	if st.size--; st.size > 0 {
		sp.mu.Unlock()
		return
	}
	delete(sp.strands, st.key)
	sp.mu.Unlock()
	*st = strand{seq: st.seq, confirm: st.confirm}
	st.seq.strands.Put(st)
	flow.release()
}
