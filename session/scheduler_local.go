package session

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/outbox"
	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// queued is a message that waits for the Receive Maximum of a session without
// inbox.
type queued struct {
	m      *command.Message // shared between sessions
	qos    byte
	retain bool
	ids    []uint32
	at     int64 // when it came, ns of node.now
}

// cost is what a queued message counts for. A payload on the disk counts for a 64th.
func (q *queued) cost() int {
	return len(q.m.Topic) + len(q.m.Payload) + len(q.m.Props) + 64 + int(q.m.Body.Size/64)
}

// localQueue holds the QoS 1 and 2 messages that bypass the inbox and wait for an in-flight slot.
type localQueue struct {
	list  []queued
	head  int
	bytes int
	over  int64 // since when it exceeds its limit, or 0
	sent  int32 // messages sent since the pump's last turn, up to queueTurn
	slow  bool  // set at the limit, and cleared at half of it
}

func (p *localQueue) empty() bool { return p.head == len(p.list) }
func (p *localQueue) len() int    { return len(p.list) - p.head }

func (p *localQueue) add(q queued) {
	if p.head > 64 && p.head*2 > len(p.list) {
		n := copy(p.list, p.list[p.head:])
		clear(p.list[n:])
		p.list, p.head = p.list[:n], 0
	}
	p.list = append(p.list, q)
	p.bytes += q.cost()
}

func (p *localQueue) front() *queued { return &p.list[p.head] }

func (p *localQueue) pop() {
	p.bytes -= p.list[p.head].cost()
	p.list[p.head] = queued{}
	if p.head++; p.head == len(p.list) {
		p.list, p.head = nil, 0
	}
}

// endQueueLocked counts as dropped the queued and the unacknowledged messages that only this connection
// knows of (I29).
func (sc *scheduler) endQueueLocked() {
	why := dropEnded
	if sc.life.cause.kind == closeSlow {
		why = dropSlow
	}
	n := sc.local.len()
	if sc.sender.win != nil {
		n += sc.sender.win.UnacknowledgedLocal()
		sc.report.ledger.completed += sc.sender.win.AcknowledgedLocal()
	}
	if n > 0 {
		sc.report.ledger.dropped += uint64(n)
		sc.report.dropMany(why, n)
		for _, q := range sc.local.list[sc.local.head:] {
			sc.report.recordDrop(why, q.m)
		}
	}
	sc.local = localQueue{}
	sc.report.closeLedgerLocked()
	sc.countSlowLocked()
}

// checkQueueLocked marks the client as slow above the limit, and disconnects it if that lasts. Dropping messages
// would break their QoS, and blocking would let one subscriber stall its publishers.
func (sc *scheduler) checkQueueLocked() {
	cfg := &sc.cfg
	q := &sc.local
	if q.len() <= cfg.QueueMessages && q.bytes <= cfg.QueueBytes {
		q.over = 0
		if q.slow && q.len() <= cfg.QueueMessages/2 && q.bytes <= cfg.QueueBytes/2 {
			q.slow = false
			sc.countSlowLocked()
		}
		return
	}
	if !q.slow {
		q.slow = true
		sc.countSlowLocked()
	}
	switch {
	case q.over == 0:
		q.over = max(sc.now(), 1)
	case sc.now()-q.over > int64(cfg.SlowTimeout), q.len() > 2*cfg.QueueMessages, q.bytes > 2*cfg.QueueBytes:
		sc.life.closeLocked(causeOf(closeSlow, "slow consumer: the client is not keeping up"))
	}
}

// sendQueueLocked sends from the queue as far as the Receive Maximum and the
// outbox have room. What the pump would send has its turn: a queue that is never
// empty would take every place.
func (sc *scheduler) sendQueueLocked() {
	if sc.local.empty() || sc.life.isClosing() {
		return
	}
	for !sc.local.empty() && sc.queueRoomLocked() && !sc.lastSlotReservedLocked() {
		q := sc.local.front()
		if sc.withheld(sc.rights.Load(), q.m.Topic) {
			sc.report.dropCopyLocked(dropDenied, q.m)
			sc.local.pop()
			continue
		}
		p := mqtt.Publish{QoS: q.qos, Retain: q.retain, Topic: q.m.Topic, Payload: q.m.Payload, Props: q.m.Props, SubscriptionIDs: q.ids,
			Content: q.m.Content, ContentSize: int(q.m.Body.Size)}
		if q.m.HasExpiry {
			left, ok := remaining(q.m.Expiry, time.Duration(sc.now()-q.at))
			if !ok {
				sc.report.dropCopyLocked(dropExpired, q.m)
				sc.local.pop()
				continue
			}
			p.HasExpiry, p.Expiry = true, left
		}
		switch sc.report.recordSendLocked(sc.sender.sendCopyLocked(&p), &p, q.m) {
		case sendOK:
			if !sc.pumping { // it does not wait for a pump that fails
				sc.local.sent = min(sc.local.sent+1, queueTurn)
			}
			sc.m.pubDelivered[q.qos].Inc()
			sc.m.sent[mqtt.TypePublish].Inc()
			sc.observeDelivery(q.m.PublishedAt, 1)
			sc.report.spanSentLocked(q.m, &p)
		case sendFull:
			sc.checkQueueLocked()
			sc.flushLocked()
			return
		}
		sc.local.pop()
	}
	sc.checkQueueLocked()
	sc.flushLocked()
}

// remaining returns what is left of a message expiry interval after waited.
func remaining(expiry uint32, waited time.Duration) (uint32, bool) {
	left := time.Duration(expiry)*time.Second - max(waited, 0)
	if left <= 0 {
		return 0, false
	}
	return wholeSeconds(left), true
}

// wholeSeconds is what is left in the unit of the protocol: the nearest number,
// but never 0 while something is left.
func wholeSeconds(left time.Duration) uint32 {
	return uint32(max((left+time.Second/2)/time.Second, 1))
}

// sendResult is what became of a connection-scoped delivery.
type sendResult byte

const (
	sendOK       sendResult = iota + 1
	sendFull                // no room in the Receive Maximum or among the packet ids
	sendTooLarge            // above what the client accepts: dropped and counted
)

// sendLocalLocked sends a publish whose packet id belongs to the connection.
func (s *sender) sendLocalLocked(p *mqtt.Publish) sendResult {
	res := s.sendCopyLocked(p)
	if p.QoS > 0 && res != sendFull {
		s.report.ledger.entered++
	}
	return res
}

// sendCopyLocked is sendLocalLocked for a message that is in the ledger already.
func (s *sender) sendCopyLocked(p *mqtt.Publish) sendResult {
	if p.QoS > 0 {
		s.spreadLocked()
		pid, err := s.win.SendLocal(p.QoS)
		if errors.Is(err, qos.ErrQuota) || errors.Is(err, qos.ErrSpan) {
			return sendFull
		}
		p.PacketID = pid
	}
	if !s.writer.appendPublishLocked(p) {
		if p.QoS > 0 {
			s.win.Drop(p.PacketID)
			s.report.ledger.dropped++
		}
		s.report.drop(dropTooLarge)
		return sendTooLarge
	}
	s.report.out.Pending++
	return sendOK
}

// cloneMessage copies a message whose slices are only lent.
func cloneMessage(m *command.Message) *command.Message {
	n := *m
	n.Topic, n.Payload, n.Props = bytes.Clone(m.Topic), bytes.Clone(m.Payload), bytes.Clone(m.Props)
	return &n
}

// outsideMost bounds what waits of payloads with QoS 0 that are not in memory, in bytes.
const outsideMost = 64 << 20

// room0Locked tells whether a message with QoS 0 may be added. One alone always may, but where something of a higher QoS waits for room:
// a stream of QoS 0 that the client cannot keep up with would take what each write makes free, for as long as it lasts.
func (sc *scheduler) room0Locked(n int) bool {
	if sc.sender.writer.out.Spooled() > outsideMost {
		return false
	}
	n += sc.sender.writer.out.Waiting() - sc.sender.writer.out.Spooled()
	if n > sc.cfg.OutboxBytes/4 && sc.starvedLocked() {
		return false
	}
	return n <= sc.cfg.OutboxBytes || sc.sender.writer.out.Waiting() == 0
}

// push0 sends the message with QoS 0, unless the client does not keep up. The
// zero result means that the connection is closing.
func (sc *scheduler) push0(f *fanout, retain bool) (res sendResult) {
	own := len(f.ids) > 0 || sc.sender.writer.aliases != nil || f.m.Content != nil
	var b []byte
	if !own {
		b = f.encoded(sc.params.version, retain)
	}
	defer sc.guard("fan-out")
	sc.mu.Lock()
	defer sc.mu.Unlock()
	switch {
	case sc.life.isClosing():
		return 0
	case !sc.room0Locked(len(f.m.Payload)), isLost(f.m.Content):
		return sendFull
	case own:
		if !sc.sender.writer.appendPublishLocked(f.packet(0, retain)) {
			return sendTooLarge
		}
	case sc.params.maxPacket != 0 && len(b) > int(sc.params.maxPacket):
		return sendTooLarge
	case len(b) >= outbox.RefBytes:
		sc.sender.writer.out.Add(b)
	default:
		sc.sender.writer.out.Commit(append(sc.sender.writer.out.Grow(len(b)), b...))
	}
	f.sent[0]++
	sc.report.spanFanoutLocked(f, 0, retain)
	sc.report.out.Pending++
	sc.report.traceShared(f, retain, own)
	if f.m.Retain && (sc.retained.replays != nil || sc.retained.copies != nil) {
		sc.retained.overtake(f.m)
	}
	sc.flushLocked()
	return sendOK
}

// push sends the message with QoS 1 or 2 to a session without inbox, or queues
// it until the client's Receive Maximum has room.
func (sc *scheduler) push(f *fanout, qos byte, retain bool) {
	defer sc.guard("fan-out")
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.life.isClosing() {
		return
	}
	if f.m.Retain && (sc.retained.replays != nil || sc.retained.copies != nil) {
		sc.retained.overtake(f.m)
	}
	if isLost(f.m.Content) {
		f.drop(sc.deps, dropSlow)
		sc.life.closeLocked(causeOf(closeSlow, lostPayload))
		return
	}
	sc.report.ledger.entered++
	if sc.local.empty() && sc.queueRoomLocked() && !sc.lastSlotReservedLocked() && sc.sender.win.Free() > 0 {
		switch sc.sender.sendCopyLocked(f.packet(qos, retain)) {
		case sendOK:
			f.sent[qos]++
			sc.report.spanFanoutLocked(f, qos, retain)
			f.recordSent(sc.deps, qos, f.pub.PacketID)
			sc.flushLocked()
			return
		case sendTooLarge:
			f.recordDrop(sc.deps, dropTooLarge)
			return
		}
	}
	if f.shared == nil {
		f.shared = cloneMessage(f.m)
	}
	sc.local.add(queued{m: f.shared, qos: qos, retain: retain, ids: slices.Clone(f.ids), at: sc.now()})
	f.recordQueued(sc.deps, qos)
	sc.checkQueueLocked()
}
