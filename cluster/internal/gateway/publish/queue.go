package publish

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Sender performs the steps of one queued message. Each callback is called once, perhaps before the method returns.
type Sender interface {
	// Store sends the message to the shard of its topic. It calls done when the shard has applied it, or is certain
	// never to apply it from this process. For a client's message on the path Relay, it also waits until it is routed.
	Store(path Path, done func(Stored))
	// LookUp asks another node for the subscribers of the topic. It calls sending before each attempt.
	LookUp(sending func(), done func(Routes, error))
	// Route sends the message to the current subscribers that lack it. It blocks while it uploads a large payload. If
	// it needs a newer lookup than found, which may be nil, it does nothing and returns false.
	Route(stored Stored, found Routes, done func(session.Outcome)) bool
	// Abandon takes the place of Route for a message that has failed.
	Abandon(stored Stored)
}

// Routes is the result of a lookup. It completes a node's own match, or returns nil if that has another slot map.
type Routes func(own *router.Match, slotMap uint32) *router.Match

// Stored is the answer of the topic's shard. It is zero for a message that has not been sent there.
type Stored struct {
	Path Path
	// Slots are those of the shard, which has queued the message for its own subscribers. A shard number would not do,
	// because the shard may split before the message is routed.
	Slots command.SlotRange
	// Code is the result of the command, or 0 if it is unknown.
	Code command.ResultCode
	// Err fails the message at once. Repeat fails it after it is routed, so that its pump sends it again.
	Err, Repeat error
}

// maxHeldBytes limits the messages that wait outside a lane. A shard can be leaderless for a long time, and a QoS 0
// publisher does not wait for acknowledgements. The last heldReserve bytes are only for queues that hold less than
// shortQueueBytes, so that a stalled topic leaves room for the others.
const maxHeldBytes, heldReserve, shortQueueBytes = 64 << 20, 16 << 20, 256 << 10

// queue holds the messages of a busy topic. They are stored in order, and routed in order once they are stored: a
// client could otherwise subscribe after the match, read before the commit, and miss a retained message (I14).
type queue struct {
	seq    *Sequencer
	stripe *stripe
	key    topicKey

	list    []*entry
	begun   int  // entries at the front that are being stored or are stored; a lane can hold 10^5
	relays  int  // entries that are both retained and relayed
	held    int  // the queue's part of Sequencer.held
	running bool // a goroutine performs steps

	// A topic has one lookup in flight. Its result serves the entries that were ready when the request was sent. A
	// later one may follow a SUBACK of which the holder did not know yet (I5).
	lookups uint64 // rises with each lookup and each request
	found   Routes
}

type stage byte

const (
	waiting stage = iota
	storing
	stored
	lookingUp
	routing
	done
)

// entry is the state of a queued message.
type entry struct {
	*Message
	sender  Sender
	strand  *strand
	number  uint64 // in the strand
	turn    *turn  // nil without an order key
	path    Path   // never Follow
	stage   stage
	stored  Stored
	lookups uint64           // of the queue, when the message became ready to be routed
	failure *session.Outcome // once set, the message takes no further step
	held    int
	timer   *timeout      // nil without a time limit
	left    chan struct{} // closed when it leaves the queue; nil while nobody waits

	reported atomic.Bool
	done     func(session.Outcome)
}

// Enqueue takes a message that owns its bytes. size counts against maxHeldBytes, and is 0 if the caller has another
// bound. done gets the outcome, or an error after limit unless that is 0. A QoS 1 or 2 message that times out while it
// waits never takes effect.
func (s *Sequencer) Enqueue(m *Message, sender Sender, size int, limit time.Duration, done func(session.Outcome)) {
	m.Flow.keepRelayed(m)
	s.queued.Add(1)
	key := topicKey{m.Tenant, string(m.Topic), m.Plan.source}
	sp, topic := s.lock(m.Topic)
	q := sp.queues[key]
	if q == nil {
		q = &queue{seq: s, stripe: sp, key: key}
		sp.queues[key] = q
	}
	e := &entry{Message: m, sender: sender, path: m.Plan.path, lookups: q.lookups, failure: m.earlierFailure(), done: done}
	e.strand = s.joinLocked(sp, topic, m)
	if e.number = e.strand.last; e.path == Follow && q.relays > 0 {
		e.path = Relay
	} else if e.path == Follow {
		e.path = Direct
	}
	if m.Keys != nil {
		e.turn = s.newTurn(m, e.path)
		e.turn.take(q.wake)
	}
	if !m.Plan.Stores() || q.begun < len(q.list) || e.turn.waits() {
		e.held = size
	}
	if all := s.held.Load(); e.held > 0 && (all >= maxHeldBytes || q.held >= shortQueueBytes && all >= maxHeldBytes-heldReserve) {
		e.failLocked(errQueuesFull)
	}
	if q.countLocked(e, 1); e.failure != nil {
		q.abandonLocked(e)
	} else if q.list = append(q.list, e); limit > 0 {
		e.timer = newTimeout(limit, func() { q.expire(e, limit) })
	}
	q.runUnlock()
}

// wake continues a queue in which a message has waited for its turn. The caller may hold any lock.
func (q *queue) wake() {
	q.seq.node.Go(func() {
		q.stripe.mu.Lock()
		q.runUnlock()
	})
}

// countLocked counts an entry that enters (1) or leaves (-1) the queue.
func (q *queue) countLocked(e *entry, n int) {
	q.held += n * e.held
	q.seq.held.Add(int64(n * e.held))
	if e.path == Relay && e.Retain {
		q.relays += n
	}
}

// failLocked fails a message, and the later ones that would overtake its resend.
func (e *entry) failLocked(err error) {
	if e.failure = (&session.Outcome{Err: err}); !e.Plan.AtMostOnce() {
		e.strand.failLocked(e.number, *e.failure)
	}
}

// failedLocked reports whether a message has failed, or must fail because an earlier one has.
func (e *entry) failedLocked() bool {
	if e.failure == nil {
		e.failure = e.turn.failed()
	}
	st := e.strand
	if e.failure != nil || st.failure == nil || e.number <= st.failedFrom || e.number > st.failedTo {
		return e.failure != nil
	}
	switch {
	case e.path == Relay && e.stage != waiting: // its shard decides
	case e.path != Relay && e.Plan.AtMostOnce(): // it follows the unconfirmed message through the same lanes
	case e.path == StoreFirst && e.stage != waiting && st.failure.Err == nil: // it is too late for a refusal
	default:
		e.failure = st.failure
	}
	return e.failure != nil
}

// report calls done, unless an outcome has already been reported.
func (e *entry) report(out session.Outcome) {
	if e.reported.CompareAndSwap(false, true) {
		if e.timer != nil {
			e.timer.Stop()
		}
		e.done(out)
	}
}

// runUnlock performs the steps that are possible, and unlocks the stripe. If another goroutine is at work on the
// queue, that one performs them.
func (q *queue) runUnlock() {
	if q.running {
		q.stripe.mu.Unlock()
		return
	}
	q.running = true
	q.stepUnlock()
}

// stepUnlock is runUnlock for the goroutine that has set running. Each step releases the lock while it calls out.
func (q *queue) stepUnlock() {
	for {
		if q.storeNextLocked() {
			continue
		}
		if len(q.list) == 0 || !q.list[0].ready() {
			break
		}
		e := q.list[0]
		if e.failedLocked() {
			q.removeLocked(0)
			q.abandonLocked(e)
			continue
		}
		e.stage = routing
		q.stripe.mu.Unlock()
		// The lease must be valid after the commit. The caller must not wait for it, nor for a large payload.
		if paused := e.path != Direct && !q.seq.node.MayRoute(); paused || e.Body.Size != 0 {
			q.seq.node.Go(func() {
				q.routeLock(e, paused)
				q.stepUnlock()
			})
			return
		}
		q.routeLock(e, false)
	}
	if q.running = false; len(q.list) == 0 && q.stripe.queues[q.key] == q {
		delete(q.stripe.queues, q.key)
	}
	q.stripe.mu.Unlock()
}

// ready reports whether only earlier entries keep a message from being routed.
func (e *entry) ready() bool {
	return e.stage == stored || e.stage == waiting && e.path == Direct && !e.turn.waits()
}

// storeNextLocked sends the next entry to the shard of its topic if it may start, and reports whether it took a step.
func (q *queue) storeNextLocked() bool {
	if q.begun == len(q.list) || q.list[q.begun].path == Direct || q.list[q.begun].turn.waits() {
		return false
	}
	e := q.list[q.begun]
	switch {
	case e.failedLocked():
		q.removeLocked(q.begun)
		q.abandonLocked(e)
		return true
	case e.path != Relay || planted("relay-overtakes-direct"): // it uses the lanes of this node, which keep the order
	case q.begun > 0 && q.list[q.begun-1].path != Relay:
		return false
	case e.strand.direct > 0:
		e.strand.blocked = q
		return false
	}
	e.stage = storing
	q.begun++
	q.stripe.mu.Unlock()
	e.sender.Store(e.path, func(res Stored) { q.onStored(e, res) })
	q.stripe.mu.Lock()
	return true
}

func (q *queue) onStored(e *entry, res Stored) {
	q.stripe.mu.Lock()
	e.stage, e.stored, e.lookups = stored, res, q.lookups
	if res.Err != nil {
		e.failLocked(res.Err)
	} else if res.Code == command.Full && e.stopsAtRefusal() {
		e.strand.failLocked(e.number, session.Outcome{Code: mqtt.QuotaExceeded})
	}
	if res.Err != nil && !e.Plan.AtMostOnce() { // until a pump knows, it sends messages that would overtake the resend
		q.stripe.mu.Unlock()
		e.report(session.Outcome{Err: res.Err})
		q.stripe.mu.Lock()
	}
	q.runUnlock()
}

// routeLock routes the first entry or starts its lookup, and locks the stripe.
func (q *queue) routeLock(e *entry, paused bool) {
	var err error
	if paused {
		err = q.seq.node.AwaitRouting()
	}
	if q.stripe.mu.Lock(); err != nil {
		e.failLocked(err)
	}
	if e.failedLocked() {
		e.stage = stored // the next step abandons it
		return
	}
	if e.lookups == q.lookups && !planted("lookup-joins-sent-request") {
		q.found = nil
	}
	found, direct := q.found, 0
	if e.path != Relay && !e.Plan.AtMostOnce() {
		direct = 1
	}
	e.strand.direct += direct
	q.stripe.mu.Unlock()
	if e.sender.Route(e.stored, found, e.routed) {
		e.turn.markSent()
		q.stripe.mu.Lock()
		q.removeLocked(0)
		q.finishLocked(e)
		return
	}
	q.stripe.mu.Lock()
	e.strand.direct -= direct
	e.stage = lookingUp
	q.lookups++ // for LooksUp, because the request may have to wait
	q.stripe.mu.Unlock()
	e.sender.LookUp(q.onSending, q.onFound)
	q.stripe.mu.Lock()
}

// routed takes the outcome of Sender.Route.
func (e *entry) routed(out session.Outcome) {
	if e.path != Relay && !e.Plan.AtMostOnce() {
		e.strand.leaveDirect(e.number, out)
	} else {
		e.strand.stripe.mu.Lock()
		e.strand.leaveUnlock()
	}
	e.turn.end(out)
	e.report(out)
}

func (q *queue) onSending() {
	q.stripe.mu.Lock()
	defer q.stripe.mu.Unlock()
	q.lookups++
}

// onFound takes the result of a lookup. An error fails all entries that wait for one.
func (q *queue) onFound(found Routes, err error) {
	q.stripe.mu.Lock()
	q.found, q.list[0].stage = found, stored
	for i := 0; err != nil && i < len(q.list); i++ {
		if q.list[i].ready() {
			q.list[i].failLocked(err)
		}
	}
	q.runUnlock()
}

// expire handles the time limit of a message.
func (q *queue) expire(e *entry, limit time.Duration) {
	left := q.seq.node.Extension(limit)
	q.stripe.mu.Lock()
	switch {
	case left > 0:
		e.timer.Reset(left)
		q.stripe.mu.Unlock()
	case e.stage == waiting && !e.Plan.AtMostOnce():
		e.failLocked(errTimeout)
		q.removeLocked(q.begun + slices.Index(q.list[q.begun:], e))
		q.abandonLocked(e)
		q.runUnlock()
	default: // it keeps its place, so nothing overtakes it
		q.stripe.mu.Unlock()
		e.report(session.Outcome{Err: errTimeout})
	}
}

func (q *queue) removeLocked(i int) {
	if i > 0 {
		q.list = slices.Delete(q.list, i, i+1)
		return
	}
	q.list[0] = nil
	q.list, q.begun = q.list[1:], max(0, q.begun-1)
}

func (q *queue) finishLocked(e *entry) {
	if e.stage = done; e.left != nil {
		close(e.left)
	}
	q.countLocked(e, -1)
	q.seq.queued.Add(-1)
}

// abandonLocked completes a failed entry that is not in the list. It releases the lock meanwhile.
func (q *queue) abandonLocked(e *entry) {
	q.finishLocked(e)
	e.strand.leaveUnlock()
	e.sender.Abandon(e.stored)
	e.turn.end(*e.failure)
	e.report(*e.failure)
	q.stripe.mu.Lock()
}
