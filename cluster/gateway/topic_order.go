package gateway

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// topicOrder stores a retained message before its subscribers are looked up, and makes later messages on the
// same topic wait for it (I14, I4).
//
// A new subscriber reads the retained messages from the topic's shard after its SUBACK. If a message went to
// the shard and to the subscribers concurrently, a client could subscribe after the lookup, read before the
// commit, and miss the message on both paths. A lookup after the commit finds that client, because its routes
// were in effect before its read.
//
// Each busy topic has a queue. A retained message is stored immediately, unless a non-retained message is
// ahead of it. Messages are routed to their subscribers in queue order. A relayed message stays in the queue
// until its shard has routed it.
type topicOrder struct {
	net     orderRouter
	busy    atomic.Int64 // messages in queues
	direct  directPublishes
	waits   originWaits
	targets originTargets

	mu     sync.Mutex
	queues map[topicKey]*topicQueue
	held   int // guarded by mu: size of the queued messages that are not in a lane
}

// maxOrderBytes limits topicOrder.held. A shard can be leaderless for a long time, and a QoS 0 publisher does
// not wait for acknowledgements.
const maxOrderBytes = 64 << 20

// The last orderReserve bytes of maxOrderBytes are only for queues that hold less than shortQueueBytes, so that
// a stalled topic leaves room for the others.
const orderReserve, shortQueueBytes = 16 << 20, 256 << 10

// errOrderFull rejects a message that would have to wait for a retained one while maxOrderBytes are waiting.
var errOrderFull = fmt.Errorf("%w: too many messages are waiting for a retained message to commit", local.ErrNoLeader)

// orderRouter is the part of the Gateway that topicOrder uses. Its methods do not block unless stated.
type orderRouter interface {
	// storeFirst sends a message to the shard of its topic. Unless it returns an error, it calls done exactly
	// once: when the shard has applied the message, or is certain never to apply it from this process. For a
	// relayed message it also waits, with a timeout, until the shard has routed it.
	storeFirst(o *outgoing, done lane.DoneFn) error
	// routeOrdered sends a message to its current subscribers. It blocks while a large payload is uploaded.
	routeOrdered(o *outgoing, done func(session.Outcome))
	// MayRoute reports whether the routing lease is valid. If not, awaitOrdered blocks until o may be routed.
	MayRoute() bool
	awaitOrdered(o *outgoing) error
	countLost(o *outgoing, reason string)
	Go(fn func())
}

type topicKey struct {
	tenant, topic string
	// originated separates the messages of pumps from those of clients. They would otherwise fill a pump's
	// window while they wait for a relayed message that the same pump has yet to send.
	originated bool
}

type topicQueue struct {
	list    []*orderedMessage
	running bool // a goroutine is processing the queue
	// begun counts the messages at the front of list that are being stored or are stored. nextLocked skips
	// them, because a lane can hold 10^5.
	begun int
	// plain counts the non-retained messages in list. The messages after such a message are not in a lane
	// either.
	plain int
	// relays counts the messages in list that are both retained and relayed.
	relays int
	// held is its contribution to topicOrder.held.
	held int
}

// orderedMessage is a message in a queue. It owns its bytes.
type orderedMessage struct {
	outgoing
	done     func(session.Outcome)
	reported atomic.Bool
	limit    *timeout // nil if there is no timeout
	retained bool     // it goes to the shard of its topic first
	delayed  bool     // it waits for topicOrder.direct
	held     int      // its contribution to topicOrder.held
	stage    orderStage
	refused  error // set if the shard rejected it or the lease was lost; no subscriber receives it then
}

type orderStage byte

const (
	orderWaiting orderStage = iota
	orderStoring
	orderStored
	orderFailed
)

func newTopicOrder(net orderRouter) *topicOrder {
	return &topicOrder{net: net, direct: directPublishes{seed: maphash.MakeSeed()}, queues: map[topicKey]*topicQueue{}}
}

// add queues a retained message. done gets the outcome, or an error after limit unless that is 0. A QoS 1 or 2
// message that times out before it is proposed never takes effect.
func (t *topicOrder) add(o *outgoing, limit time.Duration, done func(session.Outcome)) {
	t.put(o, true, limit, done)
}

// addIfBusy queues a non-retained message if its topic has a queue, and reports whether it took the message.
func (t *topicOrder) addIfBusy(o *outgoing, limit time.Duration, done func(session.Outcome)) bool {
	return t.busy.Load() > 0 && t.put(o, false, limit, done)
}

func (t *topicOrder) put(o *outgoing, retained bool, limit time.Duration, done func(session.Outcome)) bool {
	key := topicKey{o.tenant, string(o.msg.Topic), o.inc != 0}
	t.mu.Lock()
	q := t.queues[key]
	if q == nil {
		if !retained {
			t.mu.Unlock()
			return false
		}
		q = &topicQueue{}
		t.queues[key] = q
	}
	m := &orderedMessage{outgoing: *o, done: done}
	// A small non-retained message follows a relayed one through the shard. If it waited instead, a publisher
	// that alternates between the two kinds would have only one message in flight.
	m.relayed = o.mayRelay && (retained || q.relays > 0 && o.msg.Body.Size == 0)
	m.retained = retained || m.relayed
	if !retained || q.plain > 0 || q.relays > 0 && (!m.relayed || q.begun < len(q.list)-1) {
		m.held = 2 * len(o.raw) // copyBytes makes two copies
	}
	if m.held > 0 && t.held >= q.budget() && o.inc == 0 { // the pump bounds originated messages
		t.mu.Unlock()
		o.dropRetainedUpload()
		done(session.Outcome{Err: errOrderFull})
		return true
	}
	t.held += m.held
	q.held += m.held
	q.count(m, 1)
	m.copyBytes()
	if limit > 0 {
		m.limit = newTimeout(limit, func() { t.expire(key, q, m, limit) })
	}
	t.busy.Add(1)
	q.list = append(q.list, m)
	t.runLocked(key, q)
	return true
}

// budget returns the value of topicOrder.held from which q accepts no message that has to wait.
func (q *topicQueue) budget() int {
	if q.held < shortQueueBytes {
		return maxOrderBytes
	}
	return maxOrderBytes - orderReserve
}

// copyBytes copies the bytes that belong to the caller.
func (m *orderedMessage) copyBytes() {
	msg := *m.msg
	msg.Topic, msg.Payload, msg.Props = bytes.Clone(msg.Topic), bytes.Clone(msg.Payload), bytes.Clone(msg.Props)
	m.raw, m.msg, m.match = bytes.Clone(m.raw), &msg, nil
}

// complete stops the timer and reports the outcome.
func (m *orderedMessage) complete(out session.Outcome) {
	if m.limit != nil {
		m.limit.Stop()
	}
	m.report(out)
}

// report calls done, unless an outcome has already been reported.
func (m *orderedMessage) report(out session.Outcome) {
	if m.reported.CompareAndSwap(false, true) {
		m.done(out)
	}
}

// runLocked processes a queue as far as possible, and unlocks t.mu. The steps run sequentially, without the
// lock. If another goroutine is already processing the queue, it also handles the new messages.
func (t *topicOrder) runLocked(key topicKey, q *topicQueue) {
	if q.running {
		t.mu.Unlock()
		return
	}
	q.running = true
	t.stepLocked(key, q)
}

// stepLocked stores and routes messages until none is ready, and unlocks t.mu.
func (t *topicOrder) stepLocked(key topicKey, q *topicQueue) {
	for {
		m := t.nextLocked(key, q)
		if m == nil {
			break
		}
		store := m.stage == orderStoring
		if !store {
			t.leftLocked(q, m)
		}
		t.mu.Unlock()
		paused := !store && m.refused == nil && !t.net.MayRoute()
		if paused || !store && m.msg.Body.Size != 0 { // the caller must not wait for the lease or a large payload
			t.net.Go(func() {
				if paused {
					m.refused = t.net.awaitOrdered(&m.outgoing)
				}
				t.route(m)
				t.busy.Add(-1)
				t.mu.Lock()
				t.stepLocked(key, q)
			})
			return
		}
		if !store {
			t.route(m)
			t.busy.Add(-1)
		} else if err := t.net.storeFirst(&m.outgoing, func(res command.Result, _ uint64, err error) { t.stored(key, q, m, res, err) }); err != nil {
			t.stored(key, q, m, command.Result{}, err)
		}
		t.mu.Lock()
	}
	q.running = false
	if len(q.list) == 0 {
		delete(t.queues, key)
	}
	t.mu.Unlock()
}

// leftLocked updates the counts for a message that has left its queue.
func (t *topicOrder) leftLocked(q *topicQueue, m *orderedMessage) {
	t.held -= m.held
	q.held -= m.held
	q.count(m, -1)
}

// count adds n to the counter for the kind of m.
func (q *topicQueue) count(m *orderedMessage, n int) {
	switch {
	case !m.retained:
		q.plain += n
	case m.relayed && m.msg.Retain:
		q.relays += n
	}
}

// route sends a message to its subscribers, unless its shard rejected it. After a rejection, either an
// acknowledgement would be false, or the publisher has resent the message on a newer connection.
func (t *topicOrder) route(m *orderedMessage) {
	if m.refused != nil {
		m.complete(session.Outcome{Err: m.refused})
		return
	}
	if !m.retained && m.followsRefusal() {
		m.complete(session.Outcome{Code: mqtt.QuotaExceeded})
		return
	}
	done := m.complete
	if m.unconfirmed {
		done = func(session.Outcome) { m.complete(session.Outcome{Err: lane.ErrNoResult}) }
	}
	t.net.routeOrdered(&m.outgoing, t.direct.track(&m.outgoing, done))
}

// nextLocked returns the next message to store or to route, or nil if none is ready.
func (t *topicOrder) nextLocked(key topicKey, q *topicQueue) *orderedMessage {
	for ; q.begun < len(q.list) && q.list[q.begun].retained; q.begun++ {
		if m := q.list[q.begun]; m.stage == orderWaiting {
			if m.relayed && t.delaysRelayLocked(key, q, m) {
				break
			}
			m.stage = orderStoring
			return m
		}
	}
	if len(q.list) == 0 {
		return nil
	}
	m := q.list[0]
	if m.retained && m.stage != orderStored {
		return nil
	}
	q.list[0] = nil
	q.list, q.begun = q.list[1:], max(0, q.begun-1)
	return m
}

// delaysRelayLocked reports whether m, the next message to store, could overtake a message that this gateway
// routes itself.
func (t *topicOrder) delaysRelayLocked(key topicKey, q *topicQueue, m *orderedMessage) bool {
	if m.delayed || q.begun > 0 && !q.list[q.begun-1].relayed {
		return true
	}
	m.delayed = t.direct.delays(&m.outgoing, func(err error) {
		if err != nil && !m.atMostOnce() {
			t.withdraw(key, q, m, err)
			return
		}
		if err != nil {
			m.dropRetainedUpload()
			t.net.countLost(&m.outgoing, "no_leader")
		}
		t.mu.Lock()
		if m.delayed = false; m.stage != orderWaiting {
			t.mu.Unlock()
			return
		}
		if err != nil {
			m.stage, m.refused = orderStored, err
		}
		t.runLocked(key, q)
	})
	return m.delayed
}

// expire handles the timeout of a message.
func (t *topicOrder) expire(key topicKey, q *topicQueue, m *orderedMessage, limit time.Duration) {
	left := t.waits.extension(limit)
	if left <= 0 || m.reported.Load() {
		t.withdraw(key, q, m, local.ErrNoLeader)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m.limit.Reset(left)
}

// withdraw fails a message. If it has not been proposed, it leaves the queue together with the later messages
// of its connection, which would otherwise overtake its resend.
func (t *topicOrder) withdraw(key topicKey, q *topicQueue, m *orderedMessage, err error) {
	m.report(session.Outcome{Err: err}) // first, so that the connection adds no further messages
	t.mu.Lock()
	if m.stage != orderWaiting || m.atMostOnce() || !slices.Contains(q.list, m) {
		t.mu.Unlock()
		return
	}
	t.failLocked(key, q, m, err, func(o *orderedMessage) bool {
		return o.msg.Publisher == m.msg.Publisher && o.msg.Epoch == m.msg.Epoch
	})
}

// stored handles the result from the topic's shard. After an error the later messages in the queue fail too;
// otherwise they would overtake the failed message, which its publisher resends. A client's QoS 0 message is
// never resent, so it is still routed to its subscribers, unless the shard may have relayed it.
func (t *topicOrder) stored(key topicKey, q *topicQueue, m *orderedMessage, res command.Result, err error) {
	t.mu.Lock()
	if m.stage != orderStoring {
		t.mu.Unlock()
		return
	}
	m.stage, m.full, m.refused = orderStored, res.Code == command.Full, storeError(res.Code)
	if m.full && m.stopsAtRefusal() {
		m.msg.Refused.Store(true)
	}
	if err != nil && m.relayed {
		m.refused = err
	}
	if err == nil || m.atMostOnce() {
		t.runLocked(key, q)
		return
	}
	t.failLocked(key, q, m, err, func(*orderedMessage) bool { return true })
}

// failLocked fails the affected messages from m onwards, except those that are never resent. It then processes
// the queue and unlocks t.mu.
func (t *topicOrder) failLocked(key topicKey, q *topicQueue, m *orderedMessage, err error, affected func(*orderedMessage) bool) {
	var failed, unsent []*orderedMessage
	i := slices.Index(q.list, m)
	rest := q.list[:i]
	for _, o := range q.list[i:] {
		if o.atMostOnce() || !affected(o) {
			rest = append(rest, o)
			continue
		}
		if o.stage == orderWaiting { // storeFirst owns the uploads of the others
			unsent = append(unsent, o)
		}
		o.stage = orderFailed
		t.leftLocked(q, o)
		failed = append(failed, o)
	}
	clear(q.list[len(rest):])
	q.list, q.begun = rest, min(q.begun, i)
	t.busy.Add(-int64(len(failed)))
	t.runLocked(key, q)
	for _, o := range unsent {
		o.dropRetainedUpload()
	}
	for _, o := range failed {
		o.complete(session.Outcome{Err: err})
	}
}
