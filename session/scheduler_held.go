package session

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A QoS 0 message that bypasses the inbox never passes a weak entry of its source (I4, v5:MQTT-4.6.0-5). If the inbox may
// have one, the connection holds the message until the pump has passed that entry, or reaches a later one. No held
// message outlives its connection, so no later connection needs to know of it.

// unmeasured is heldMessage.end until measureLoop has set it.
const unmeasured = math.MaxUint64

// weakIndex is what the shard has reported of the unsent weak entries. Whatever it has missed counts for every source.
type weakIndex struct {
	end     uint64            // the highest WeakNotice.End
	noticed uint64            // the End of the last notice with sources
	unknown uint64            // the entries below it may have any source
	ends    map[uint32]uint64 // by Message.Source; nil while no entry is unsent
}

// note takes a notice. At the limit it forgets the sources, unless half of them are behind the cursor.
func (x *weakIndex) note(n command.WeakNotice, cursor uint64, limit int) {
	if x.end = max(x.end, n.End); len(n.Sources) == 0 || n.End <= x.noticed {
		return
	}
	if n.From > x.noticed {
		x.unknown = n.From
	}
	if x.noticed = n.End; n.End <= cursor {
		return
	}
	if x.ends == nil {
		x.ends = map[uint32]uint64{}
	}
	for _, source := range n.Sources {
		x.ends[source] = n.End
	}
	if len(x.ends) <= limit {
		return
	}
	if maps.DeleteFunc(x.ends, func(_ uint32, end uint64) bool { return end <= cursor }); len(x.ends) > limit/2 {
		x.unknown, x.ends = n.End, nil
	}
}

// endFor returns the sequence below which the inbox may have a weak entry with the source of a message.
func (x *weakIndex) endFor(m *command.Message) uint64 {
	if x.end > x.noticed {
		return x.end
	}
	return max(x.unknown, x.ends[m.Source()])
}

// heldQueue has the held messages of a connection, oldest first.
type heldQueue struct {
	list    []*heldMessage
	topics  map[string]*heldTopic
	bytes   int
	soonest uint64 // no message has a lower end
}

// heldTopic keeps the order of a topic's held messages.
type heldTopic struct {
	sources map[string]*heldSource // by publisher; never empty
	end     uint64                 // that of the last measured message
}

// heldSource stands for the held messages of one publisher and topic. It saves an entry the search for them.
type heldSource struct {
	count int
	first *heldMessage
}

type heldMessage struct {
	queued
	topic   *heldTopic
	source  *heldSource
	end     uint64 // it waits for the entries below this sequence
	follows bool   // it waits only for the earlier messages of its topic, and so needs no read
	// announced is the newest version of its source that was announced before it arrived.
	announced uint64
}

// precedes reports whether the message was published before an entry of its source. Messages of the admin API have no Order.
func (h *heldMessage) precedes(entry *command.Message) bool {
	if !entry.Order.IsZero() && !h.m.Order.IsZero() {
		return entry.Order.After(h.m.Order)
	}
	return entry.Version > h.announced && entry.PublishedAt >= h.m.PublishedAt
}

func (w *weakEntries) heldMessages() []*heldMessage {
	if w == nil {
		return nil
	}
	return w.held.list
}

// holds reports whether a message of the topic is held.
func (w *weakEntries) holds(topic []byte) bool {
	return w != nil && w.held.topics[string(topic)] != nil
}

// noteWeak takes a notice of the shard, and wakes the pump unless it has fetched all entries before end.
func (sc *scheduler) noteWeak(n command.WeakNotice, end uint64, broadcast bool) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if n.End != 0 {
		sc.weakLocked().index.note(n, sc.inbox.cursor, 2*sc.cfg.QueueMessages)
	}
	if sc.inbox.cursor < end {
		sc.inbox.exists = true // a device command gives any session an inbox
		sc.inbox.bulk = sc.inbox.bulk || broadcast && sc.inbox.several && !sc.inbox.due
		sc.wakeLocked()
	}
}

// afterPageLocked follows the sending of a page.
func (sc *scheduler) afterPageLocked(page *Page) {
	if page.Unanswered || sc.weak == nil && page.WeakEnd == 0 {
		return
	}
	w := sc.weakLocked()
	if w.unread, w.index.end = false, max(w.index.end, page.WeakEnd); w.index.end <= sc.inbox.cursor {
		w.index.ends = nil
	}
	sc.sendHeldLocked(sc.inbox.cursor)
}

// mustHoldLocked reports whether a live message could pass a weak entry of its source, or a held message of its topic.
func (sc *scheduler) mustHoldLocked(o *outgoing) bool {
	w := sc.weak
	return w != nil && o.QoS == 0 && o.fanout != nil && (w.holds(o.Topic) || w.mayPass(o.msg, sc.inbox.cursor))
}

// mayPass reports whether the inbox may have a weak entry of a message's source from the cursor on.
func (w *weakEntries) mayPass(m *command.Message, cursor uint64) bool {
	return m.QoS == 0 && (w.unread || w.forgotten != w.recovered || w.awaits(m) || w.index.end > cursor && w.index.endFor(m) > cursor)
}

func (sc *scheduler) holdLocked(o *outgoing) (rejected dropReason) {
	w, q := sc.weak, &sc.weak.held
	if sc.withheld(sc.rights.Load(), o.Topic) {
		return dropDenied
	}
	if len(q.list) >= sc.cfg.QueueMessages || q.bytes >= sc.cfg.QueueBytes || sc.memory.limited() && sc.memory.Live.Full() {
		return dropQoS0Slow
	}
	if q.topics == nil {
		q.topics, q.soonest = map[string]*heldTopic{}, unmeasured
	}
	if !w.holds(o.Topic) {
		q.topics[string(o.Topic)] = &heldTopic{sources: map[string]*heldSource{}}
	}
	_, announced, _ := w.find(o.msg)
	h := &heldMessage{
		queued: queued{m: o.clone(), retain: o.Retain, ids: slices.Clone(o.SubscriptionIDs), at: sc.now()},
		topic:  q.topics[string(o.Topic)], end: unmeasured, follows: !w.mayPass(o.msg, sc.inbox.cursor), announced: announced.newest,
	}
	if h.source = h.topic.sources[h.m.Publisher]; h.source == nil {
		h.source = &heldSource{first: h}
		h.topic.sources[h.m.Publisher] = h.source
	}
	h.source.count++
	q.list, q.bytes = append(q.list, h), q.bytes+h.cost()
	sc.memory.retain(&h.m.sharedBytes)
	sc.report.queuedLocked(o)
	switch sc.settleLocked(); {
	case w.measuring:
	case h.follows:
		q.place(h)
	default:
		w.measuring = true
		sc.life.startLocked()
		go sc.measureLoop()
	}
	return 0
}

// place gives a message the end of its topic. The earlier messages of the topic must have theirs.
func (q *heldQueue) place(h *heldMessage) {
	h.end, q.soonest = h.topic.end, min(q.soonest, h.topic.end)
}

// placeFollowers places the messages that have arrived during a read and need none themselves. A busy topic would otherwise
// always have a message that waits for the next read, and that holds up those which arrive meanwhile.
func (q *heldQueue) placeFollowers() {
	waits := map[*heldTopic]bool{}
	for _, h := range q.list {
		switch {
		case h.end != unmeasured:
		case h.follows && !waits[h.topic]:
			q.place(h)
		default:
			waits[h.topic] = true
		}
	}
}

// removeHeldLocked offers each held message to take, in order, and removes those for which it returns true.
func (sc *scheduler) removeHeldLocked(take func(*heldMessage) bool) {
	q := &sc.weak.held
	q.soonest = unmeasured
	q.list = slices.DeleteFunc(q.list, func(h *heldMessage) bool {
		if !take(h) {
			q.soonest, h.source.first = min(q.soonest, h.end), cmp.Or(h.source.first, h)
			return false
		}
		if h.source.first == h {
			h.source.first = nil
		}
		if h.source.count--; h.source.count == 0 {
			delete(h.topic.sources, h.m.Publisher)
		}
		if len(h.topic.sources) == 0 {
			delete(q.topics, string(h.m.Topic))
		}
		q.bytes -= h.cost()
		sc.memory.release(&h.m.sharedBytes)
		return true
	})
	if len(q.list) == 0 {
		*q = heldQueue{}
	}
}

// sendHeldLocked sends the messages that wait for no entry from seq on, while the outbox has space.
func (sc *scheduler) sendHeldLocked(seq uint64) {
	if len(sc.weak.heldMessages()) == 0 || sc.weak.held.soonest > seq {
		return
	}
	room := true
	sc.removeHeldLocked(func(h *heldMessage) bool {
		if h.end > seq {
			return false
		}
		if room = room && !sc.life.isClosing() && sc.roomForQoS0Locked(len(h.m.Payload)); room {
			sc.pushHeldLocked(h)
		}
		return room
	})
}

// pushHeldLocked sends a held message, or drops it if the outbox is full.
func (sc *scheduler) pushHeldLocked(h *heldMessage) {
	o := outgoing{shared: h.m, lastOffer: true}
	o.init(&h.m.Message, 0, h.retain, h.ids)
	if o.expireIn(sc.lifeLeft(o.msg, h.at)); sc.retained.covers(o.msg) {
		return
	}
	if rejected := sc.pushLocked(&o); rejected != 0 {
		sc.report.droppedLocked(&o, rejected)
	}
}

// dropHeldLocked drops all held messages.
func (sc *scheduler) dropHeldLocked(why dropReason) {
	if len(sc.weak.heldMessages()) == 0 {
		return
	}
	sc.removeHeldLocked(func(h *heldMessage) bool {
		sc.report.droppedLocked(&outgoing{msg: &h.m.Message}, why)
		return true
	})
}

// beforeEntryLocked sends the held messages that precede a QoS 0 entry. Those of its source need no read for that, because
// the pump has passed all older entries.
func (sc *scheduler) beforeEntryLocked(d *Delivery) {
	if d.Msg.QoS > 0 || !sc.weak.holds(d.Msg.Topic) {
		return
	}
	if sc.sendHeldLocked(d.Seq); !sc.weak.holds(d.Msg.Topic) {
		return
	}
	source := sc.weak.held.topics[string(d.Msg.Topic)].sources[d.Msg.Publisher]
	if source == nil || !source.first.precedes(&d.Msg) {
		return
	}
	sc.removeHeldLocked(func(h *heldMessage) bool {
		due := h.source == source && (source.first == nil || source.first == h) && h.precedes(&d.Msg)
		if due {
			sc.pushHeldLocked(h)
		}
		return due
	})
}

// measureLoop sets the end of the held messages. An announcement can precede the shard's notice, or have no entry at all,
// so that takes a current read of the inbox. One read serves all messages that have arrived before it.
func (sc *scheduler) measureLoop() {
	defer sc.life.exited()
	defer sc.guard("pump")
	for {
		batch, cursor, forgotten := sc.nextToMeasure()
		if len(batch) == 0 {
			return
		}
		var page Page
		if insist(sc.life.ctx, func() (err error) { page, err = sc.readCurrent(cursor); return err }) != nil {
			return // the connection is closing
		}
		sc.measure(batch, page.WeakEnd, forgotten)
	}
}

func (sc *scheduler) nextToMeasure() (batch []*heldMessage, cursor uint64, forgotten uint32) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, h := range sc.weak.held.list {
		if h.end == unmeasured {
			batch = append(batch, h)
		}
	}
	sc.weak.measuring = len(batch) > 0
	return batch, sc.inbox.cursor, sc.weak.forgotten
}

// readCurrent reads a page from a replica that has every entry which was committed before the call.
func (sc *scheduler) readCurrent(cursor uint64) (Page, error) {
	if err := sc.be.Inbox.SyncInbox(sc.life.ctx, sc.params.ref); err != nil {
		return Page{}, err
	}
	page, err := sc.be.Inbox.Fetch(sc.life.ctx, sc.params.ref, cursor, 1, 1)
	if err == nil && page.Unanswered {
		err = ErrUnavailable
	}
	return page, err
}

func (sc *scheduler) measure(batch []*heldMessage, weakEnd uint64, forgotten uint32) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	w := sc.weak
	w.index.end, w.unread, w.recovered = max(w.index.end, weakEnd), false, forgotten
	for _, h := range batch {
		if !h.follows {
			h.topic.end = max(h.topic.end, w.index.endFor(&h.m.Message))
		}
		if w.held.place(h); !h.follows && h.end <= sc.inbox.cursor {
			w.withdraw(&h.m.Message, h.announced)
		}
	}
	w.held.placeFollowers()
	if sc.sendHeldLocked(sc.inbox.cursor); sc.inbox.cursor < w.index.end {
		sc.wakeLocked()
	}
}
