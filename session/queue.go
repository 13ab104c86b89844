package session

import (
	"bytes"
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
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
	at     int64 // when it came, ns of Server.now
}

// cost is what a queued message counts for. A payload on the disk counts for a 64th.
func (q *queued) cost() int {
	return len(q.m.Topic) + len(q.m.Payload) + len(q.m.Props) + 64 + int(q.m.Body.Size/64)
}

// pending is the queue of a session without inbox, guarded by Conn.mu.
type pending struct {
	list  []queued
	head  int
	bytes int
	over  int64 // since when it is above its limit, 0 = it is not
	slow  bool  // counted as slow: from the limit on until half of it
}

func (p *pending) empty() bool { return p.head == len(p.list) }
func (p *pending) len() int    { return len(p.list) - p.head }

func (p *pending) add(q queued) {
	if p.head > 64 && p.head*2 > len(p.list) {
		n := copy(p.list, p.list[p.head:])
		clear(p.list[n:])
		p.list, p.head = p.list[:n], 0
	}
	p.list = append(p.list, q)
	p.bytes += q.cost()
}

func (p *pending) front() *queued { return &p.list[p.head] }

func (p *pending) pop() {
	p.bytes -= p.list[p.head].cost()
	p.list[p.head] = queued{}
	if p.head++; p.head == len(p.list) {
		p.list, p.head = nil, 0
	}
}

// endQueueLocked counts as dropped the queued and the unacknowledged messages that only this connection
// knows of (I29).
func (c *Conn) endQueueLocked() {
	why := dropEnded
	if c.cause.kind == closeSlow {
		why = dropSlow
	}
	n := c.queue.len()
	if c.win != nil {
		n += c.win.UnacknowledgedLocal()
		c.ledger.completed += c.win.AcknowledgedLocal()
	}
	if n > 0 {
		c.ledger.dropped += uint64(n)
		c.dropMany(why, n)
		for _, q := range c.queue.list[c.queue.head:] {
			c.recordDrop(why, q.m)
		}
	}
	if c.queue.slow {
		c.srv.m.slow.Add(-1)
	}
	c.queue = pending{}
	c.closeLedgerLocked()
	c.countSlowLocked()
}

// checkQueueLocked finds out whether the client is slow, and disconnects it if
// it stays so: dropping what a QoS above 0 promises is no choice, and making the
// publisher wait for its slowest receiver is none either.
func (c *Conn) checkQueueLocked() {
	cfg := &c.srv.cfg
	q := &c.queue
	if q.len() <= cfg.QueueMessages && q.bytes <= cfg.QueueBytes {
		q.over = 0
		if q.slow && q.len() <= cfg.QueueMessages/2 && q.bytes <= cfg.QueueBytes/2 {
			q.slow = false
			c.srv.m.slow.Add(-1)
			c.countSlowLocked()
		}
		return
	}
	if !q.slow {
		q.slow = true
		c.srv.m.slow.Add(1)
		c.countSlowLocked()
	}
	switch {
	case q.over == 0:
		q.over = max(c.srv.now(), 1)
	case c.srv.now()-q.over > int64(cfg.SlowTimeout), q.len() > 2*cfg.QueueMessages, q.bytes > 2*cfg.QueueBytes:
		c.closeLocked(causeOf(closeSlow, "slow consumer: the client is not keeping up"))
	}
}

// queueTurn is how often the queue has the last place of the Receive Maximum for each time that the pump has it. A client that has little time
// to spare must not be behind with what is published to it: the pump's messages are kept for it, and it loses the queue when that is too long.
const queueTurn = 8

// queueRoomLocked says that the outbox has room for a message without an inbox. They leave some for the pump, unless there are too many of them.
func (c *Conn) queueRoomLocked() bool {
	n, most := c.out.bytes, c.srv.cfg.OutboxBytes
	return n < most/4 || n < most && (c.pumping || c.queue.slow || !c.pumpDueLocked())
}

// passLocked says that the last place in the Receive Maximum is the pump's.
func (c *Conn) passLocked() bool {
	return c.queueSent >= queueTurn && c.win.Free() == 1 && !c.queue.slow && (c.pumping || c.pumpDueLocked())
}

// pumped ends a turn of the pump. One that came to nothing for want of a place is owed.
func (c *Conn) pumped() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queueSent = 0
	if c.missed {
		c.queueSent, c.missed = queueTurn, false
	}
	c.sendQueueLocked()
}

// sendQueueLocked sends from the queue as far as the Receive Maximum and the
// outbox have room. What the pump would send has its turn: a queue that is never
// empty would take every place.
func (c *Conn) sendQueueLocked() {
	if c.queue.empty() || c.cause.kind != 0 {
		return
	}
	for !c.queue.empty() && c.queueRoomLocked() && !c.passLocked() {
		q := c.queue.front()
		if c.withheld(q.m.Topic) {
			c.dropCopyLocked(dropDenied, q.m)
			c.queue.pop()
			continue
		}
		p := mqtt.Publish{QoS: q.qos, Retain: q.retain, Topic: q.m.Topic, Payload: q.m.Payload, Props: q.m.Props, SubscriptionIDs: q.ids,
			Content: q.m.Content, ContentSize: int(q.m.Body.Size)}
		if q.m.HasExpiry {
			left, ok := remaining(q.m.Expiry, time.Duration(c.srv.now()-q.at))
			if !ok {
				c.dropCopyLocked(dropExpired, q.m)
				c.queue.pop()
				continue
			}
			p.HasExpiry, p.Expiry = true, left
		}
		switch c.recordSendLocked(c.sendCopyLocked(&p), &p, q.m) {
		case sendOK:
			if !c.pumping { // it does not wait for a pump that fails
				c.queueSent++
			}
			c.srv.m.pubDelivered[q.qos].Inc()
			c.srv.m.sent[mqtt.TypePublish].Inc()
			c.srv.observeDelivery(q.m.PublishedAt, 1)
			c.spanSentLocked(q.m, &p)
		case sendFull:
			c.checkQueueLocked()
			c.flushLocked()
			return
		}
		c.queue.pop()
	}
	c.checkQueueLocked()
	c.flushLocked()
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
func (c *Conn) sendLocalLocked(p *mqtt.Publish) sendResult {
	res := c.sendCopyLocked(p)
	if p.QoS > 0 && res != sendFull {
		c.ledger.entered++
	}
	return res
}

// sendCopyLocked is sendLocalLocked for a message that is in the ledger already.
func (c *Conn) sendCopyLocked(p *mqtt.Publish) sendResult {
	if p.QoS > 0 {
		c.spreadLocked()
		pid, err := c.win.SendLocal(p.QoS)
		if errors.Is(err, qos.ErrQuota) || errors.Is(err, qos.ErrSpan) {
			return sendFull
		}
		p.PacketID = pid
	}
	if !c.appendPublishLocked(p) {
		if p.QoS > 0 {
			c.win.Drop(p.PacketID)
			c.ledger.dropped++
		}
		c.drop(dropTooLarge)
		return sendTooLarge
	}
	c.traffic.out.Pending++
	return sendOK
}

// spreadLocked lets the connection-scoped packet ids of a durable session start
// elsewhere in each epoch. A client that got a QoS 2 message from an earlier
// connection and never its PUBREL still holds that packet id and would take a
// new message under it for a repetition.
func (c *Conn) spreadLocked() {
	if !c.durable || c.spread || c.win.Free() == 0 { // without room it would not move
		return
	}
	c.spread = true
	const golden = 0x9E37 // odd, so that neighbouring epochs are far apart
	for range c.ref.Epoch * golden % qos.LocalIDs {
		if pid, err := c.win.SendLocal(1); err == nil {
			c.win.Drop(pid)
		}
	}
}

// cloneMessage copies a message whose slices are only lent.
func cloneMessage(m *command.Message) *command.Message {
	n := *m
	n.Topic, n.Payload, n.Props = bytes.Clone(m.Topic), bytes.Clone(m.Payload), bytes.Clone(m.Props)
	return &n
}
