package session

import (
	"container/list"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A relayed QoS 0 message bypasses the inbox, where older values of its topic may still wait. The connection holds it
// until it has sent what the inbox had at the message's arrival, so that the client ends with the stored value (I14).

// InboxSyncer is an Inbox whose Fetch may read a replica that lags.
type InboxSyncer interface {
	// SyncInbox returns when Fetch sees every entry that was committed before the call.
	SyncInbox(ctx context.Context, ref command.SessionRef) error
}

const (
	// heldBytes is about the memory of a heldMessage and its index entries.
	heldBytes = 256
	// unmeasured is heldMessage.end until measureLoop has read it.
	unmeasured = math.MaxUint64
)

type heldMessage struct {
	queued
	end                 uint64 // it waits for the inbox entries below this sequence
	inAll, inSuperseded *list.Element
}

// heldQueue has the held messages of a connection, oldest first. trimHeldLocked enforces its limit.
type heldQueue struct {
	all        list.List
	superseded list.List // those that are not the newest of their topic
	byTopic    map[string][]*heldMessage
	bytes      int
}

func heldAt(e *list.Element) *heldMessage {
	h, _ := e.Value.(*heldMessage)
	return h
}

func (q *heldQueue) len() int {
	if q == nil {
		return 0
	}
	return q.all.Len()
}

func (q *heldQueue) of(topic []byte) []*heldMessage {
	if q == nil {
		return nil
	}
	return q.byTopic[string(topic)]
}

// mustHoldLocked reports whether a live message could overtake an inbox entry or a held message of its topic.
func (sc *scheduler) mustHoldLocked(o *outgoing) bool {
	return o.QoS == 0 && o.fanout != nil && (o.inboxed && o.msg.Version != 0 || sc.held.of(o.Topic) != nil)
}

func (sc *scheduler) holdLocked(o *outgoing) (rejected dropReason) {
	if sc.withheld(sc.rights.Load(), o.Topic) {
		return dropDenied
	}
	if sc.held == nil {
		sc.held = &heldQueue{byTopic: map[string][]*heldMessage{}}
	}
	q, older := sc.held, sc.held.of(o.Topic)
	h := &heldMessage{queued: queued{m: o.clone(), retain: o.Retain, ids: slices.Clone(o.SubscriptionIDs), at: sc.now()}}
	if o.msg.Version != 0 { // any other message only follows those of its topic
		h.end = unmeasured
	}
	// A client can get several copies of a message, and they do not supersede each other.
	if n := len(older); n > 0 && older[n-1].m != h.m {
		for n > 0 && older[n-1].inSuperseded == nil {
			n--
		}
		for _, old := range older[n:] {
			old.inSuperseded = q.superseded.PushBack(old)
		}
	}
	h.inAll, q.byTopic[string(o.Topic)] = q.all.PushBack(h), append(older, h)
	q.bytes += h.cost() + heldBytes
	sc.memory.retain(&h.m.sharedBytes)
	sc.report.queuedLocked(o)
	sc.trimHeldLocked()
	sc.settleLocked()
	if h.end == unmeasured && !sc.measuring {
		sc.measuring = true
		sc.life.startLocked()
		go sc.measureLoop()
	}
	return 0
}

// trimHeldLocked limits the queue to Config.QueueBytes, or to the size of an outbox while memory is scarce. It drops
// superseded messages. If there are none, the oldest message stops waiting.
func (sc *scheduler) trimHeldLocked() {
	for sc.held != nil && (sc.held.bytes > sc.cfg.QueueBytes || sc.memory.scarce() && sc.held.bytes > sc.outboxLimit()) {
		if e := sc.held.superseded.Front(); e != nil {
			sc.report.droppedLocked(sc.takeHeldLocked(heldAt(e)), dropQoS0Slow)
		} else {
			sc.releaseLocked(heldAt(sc.held.all.Front()))
		}
	}
	sc.sendHeldLocked()
}

// takeHeldLocked removes a message, which must be the oldest of its topic.
func (sc *scheduler) takeHeldLocked(h *heldMessage) *outgoing {
	q := sc.held
	if same := q.of(h.m.Topic); len(same) > 1 {
		same[0], q.byTopic[string(h.m.Topic)] = nil, same[1:]
	} else {
		delete(q.byTopic, string(h.m.Topic))
	}
	if h.inSuperseded != nil {
		q.superseded.Remove(h.inSuperseded)
	}
	if q.all.Remove(h.inAll); q.all.Len() == 0 {
		sc.held = nil
	}
	q.bytes -= h.cost() + heldBytes
	sc.memory.release(&h.m.sharedBytes)
	o := &outgoing{shared: h.m, lastOffer: true}
	o.init(&h.m.Message, 0, h.retain, h.ids)
	o.expireIn(sc.lifeLeft(o.msg, h.at))
	return o
}

// releaseLocked sends a held message like any other with QoS 0, which is dropped if the outbox is full.
func (sc *scheduler) releaseLocked(h *heldMessage) {
	o := sc.takeHeldLocked(h)
	if rejected := sc.pushLocked(o); rejected != 0 {
		sc.report.droppedLocked(o, rejected)
	}
}

// sendHeldLocked sends the messages whose wait is over. It leaves the pump its part of the outbox.
func (sc *scheduler) sendHeldLocked() {
	for sc.held != nil && !sc.life.isClosing() && sc.outboxSpaceLocked() > sc.outboxLimit()/4 {
		h := heldAt(sc.held.all.Front())
		if h.end > sc.inbox.cursor || !sc.roomForQoS0Locked(len(h.m.Payload)) {
			return
		}
		sc.releaseLocked(h)
	}
}

// sendHeldBeforeLocked releases the messages that precede m on its topic. seq is m's sequence in the inbox, or 0.
func (sc *scheduler) sendHeldBeforeLocked(m *command.Message, seq uint64) {
	for _, h := range sc.held.of(m.Topic) {
		if h.end > seq && h.m.Version >= m.Version {
			return
		}
		sc.releaseLocked(h)
	}
}

// measureLoop sets the end of the held messages. One read serves all that have arrived before it.
func (sc *scheduler) measureLoop() {
	defer sc.life.exited()
	defer sc.guard("pump")
	for {
		batch, cursor := sc.nextToMeasure()
		if len(batch) == 0 {
			return
		}
		if insist(sc.life.ctx, func() error { return sc.measure(batch, cursor) }) != nil {
			return // the connection is closing
		}
	}
}

func (sc *scheduler) nextToMeasure() (batch []*heldMessage, cursor uint64) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.held != nil {
		for e := sc.held.all.Back(); e != nil; e = e.Prev() {
			if h := heldAt(e); h.end == unmeasured {
				batch = append(batch, h)
			} else if h.m.Version != 0 {
				break
			}
		}
	}
	sc.measuring = len(batch) > 0
	return batch, sc.inbox.cursor
}

func (sc *scheduler) measure(batch []*heldMessage, cursor uint64) error {
	if in, ok := sc.be.Inbox.(InboxSyncer); ok {
		if err := in.SyncInbox(sc.life.ctx, sc.params.ref); err != nil {
			return err
		}
	}
	page, err := sc.be.Inbox.Fetch(sc.life.ctx, sc.params.ref, cursor, 1, 1)
	if err != nil || page.Unanswered {
		return errors.Join(ErrUnavailable, err)
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, h := range batch {
		h.end = page.End
	}
	if sc.inbox.cursor < page.End {
		sc.wakeLocked()
	}
	sc.sendHeldLocked()
	return nil
}
