package checker

import (
	"fmt"
	"slices"
	"sort"
)

// reception is one copy of a message that a client received, with its retransmissions.
type reception struct {
	first, last *Event
	ack         *Event     // the last acknowledgement, or nil
	next        *reception // a further copy
}

// finished reports whether the client has acknowledged any of the copies, or had no need to.
func (rec *reception) finished() bool {
	return rec != nil && (rec.ack != nil || rec.first.QoS == 0 || rec.next.finished())
}

// newest returns the last of the copies.
func (rec *reception) newest() *reception {
	for rec.next != nil {
		rec = rec.next
	}
	return rec
}

// repeated checks I2, I3, I8 and I17 for a message that the client has received before.
func (w *walker) repeated(ci int32, p *publish, head *reception, d *Event) {
	c := w.x.clients[ci]
	if last := head.newest(); !d.Retain && onlyOnce(p) && !w.x.revived(c, p, last, d) {
		w.r.add(duplicateRule(p), fmt.Sprintf("%s received the QoS 0 message %s twice", c.name, message(d)), p.Event, last.last, d)
		return
	}
	copies, tail := 0, head // copies counts those of the same session
	var original *reception
	for rec := head; rec != nil; rec = rec.next {
		tail = rec
		resumed := d.Dup && rec.last.PacketID == d.PacketID && w.x.mayHaveResumed(c, rec.last.Conn, d.Conn)
		if c.conn(rec.last.Conn).session != c.conn(d.Conn).session && !resumed {
			continue
		}
		copies++
		// The original can arrive on a replaced connection after its retransmission.
		if rec.last.PacketID == d.PacketID && (d.Dup || d.Conn < rec.last.Conn) {
			original = rec
		}
	}
	if original != nil {
		w.retransmitted(c, p, original, d)
		original.last = d
		return
	}
	tail.next = &reception{first: d, last: d}
	if why := w.furtherCopy(ci, p, tail, d, copies); why != "" {
		w.r.duplicate(why)
		if why == failover && copies > 0 {
			w.r.Rerouted++
		}
		return
	}
	rule, how := duplicateRule(p), "twice without a reason"
	fence := w.x.fenceAfter(c, tail, d.T)
	switch {
	case d.QoS == 2:
	case fence != nil:
		rule, how = "I8", "again after its acknowledgement was committed"
	case d.Dup:
		rule, how = "I17", "again under another packet ID"
	}
	w.r.add(rule, fmt.Sprintf("%s received %s %s", c.name, message(d), how), p.Event, tail.last, tail.ack, fence, d)
}

// onlyOnce reports whether neither a fault nor a reconnect excuses a second live copy of a message (v5:4.3.1).
func onlyOnce(p *publish) bool { return p.QoS == 0 }

// duplicateRule names the guarantee that a duplicate of a message breaks.
func duplicateRule(p *publish) string {
	switch {
	case p.QoS == 2:
		return "I2"
	case p.will:
		return "I15"
	}
	return "I3"
}

// retransmitted checks a delivery that repeats the packet ID of an earlier one.
func (w *walker) retransmitted(c *client, p *publish, rec *reception, d *Event) {
	fence := w.x.fenceAfter(c, rec, d.T)
	bad := func(rule, when string) {
		w.r.add(rule, fmt.Sprintf("%s received %s again %s", c.name, message(d), when), p.Event, rec.last, rec.ack, fence, d)
	}
	switch {
	case d.Conn < rec.last.Conn:
		w.r.duplicate(inTransit)
	case fence != nil:
		bad("I8", "after its acknowledgement was committed")
	case d.QoS == 2 && rec.ack != nil:
		bad("I2", "after its handshake was complete")
	case d.Conn == rec.last.Conn:
		bad(duplicateRule(p), "on the same connection") // v5:MQTT-4.4.0-1
	case d.QoS == 2:
		w.r.Retransmits++
	default:
		w.r.duplicate(subscriberLeft)
	}
}

// furtherCopy returns the row that permits d, which is no retransmission, or "". The client's previous copy
// is before, and its session has had so many copies.
func (w *walker) furtherCopy(ci int32, p *publish, before *reception, d *Event, copies int) row {
	x, c := w.x, w.x.clients[ci]
	unsettled := before.last.QoS == 1 && x.fenceAfter(c, before, d.T) == nil
	switch {
	case d.Retain && copies < x.replays(ci, d):
		return whileSubscribing
	case x.revived(c, p, before, d):
		return restored
	case p.wrong:
		return publisherAtFault
	case !d.Retain && p.again && p.QoS == 1 && copies < p.sendings(d.T):
		return publisherResent
	case d.Retain && d.QoS == 1 && d.Conn != before.last.Conn && unsettled:
		return subscriberLeft
	case d.Retain:
		return ""
	case !x.own(ci, d.Topic) && d.Conn != before.last.Conn && unsettled:
		return subscriberLeft // the shared queue took the message back, and assigned it to the member again
	case x.own(ci, d.Topic) && copies == 0 && c.conn(d.Conn).T < p.answeredAt():
		return whileSubscribing // each of the two sessions has one copy
	case unsettled && (copies == 0 || d.PacketID != before.last.PacketID) && x.rerouted(p, d):
		return failover // the packet IDs of two sessions are unrelated
	}
	return ""
}

// rerouted reports whether a fault was in progress while the cluster was routing a QoS 1 publish (D3). Any
// node may lead a shard on its way.
func (x *index) rerouted(p *publish, d *Event) bool {
	return p.QoS == 1 && !p.will && slices.ContainsFunc(x.outages, func(o outage) bool {
		return o.from <= min(p.answeredAt(), d.T)+transit && o.to+x.slack() >= p.T
	})
}

// revived reports whether a restore came between two copies, and its backup may predate the acknowledgement
// of the first one. A publish that is resent across a restore is also a new one to the broker (E12).
func (x *index) revived(c *client, p *publish, before *reception, d *Event) bool {
	era := x.era(d.T)
	if era == x.era(p.T) {
		return false
	}
	b := x.rollbacks[era-1]
	if p.again && p.resent[len(p.resent)-1].T > b.at {
		return true
	}
	return c.conn(before.last.Conn).T < b.at && (x.fenceAfter(c, before, b.backup) == nil || p.answeredAt() > b.backup)
}

// fenceAfter returns the event which proves that the acknowledgement of a copy was committed before a time,
// or nil. That is the answer to a later SUBSCRIBE or UNSUBSCRIBE on the same connection, or the broker's
// close after a DISCONNECT. MQTT has no other confirmation of an acknowledgement (D2).
func (x *index) fenceAfter(c *client, rec *reception, before int64) *Event {
	if rec.ack == nil {
		return nil
	}
	fences := c.fences[rec.ack.Conn]
	at := sort.Search(len(fences), func(i int) bool { return fences[i].T > rec.ack.T })
	if at < len(fences) && fences[at].End < before {
		return fences[at]
	}
	k := c.conn(rec.ack.Conn)
	end := k.closed
	if end != nil && end.ByeAt > rec.ack.T && end.T < before && end.T == k.ended() && !x.mayLoseDisconnect(k) {
		return end
	}
	return nil
}

// replays counts the SUBSCRIBEs that can have caused a delivery with RETAIN. Each sends one copy.
func (x *index) replays(ci int32, d *Event) (n int) {
	for _, s := range x.candidates(ci, d.Topic) {
		if s.replays(d) {
			n++
		}
	}
	return n
}

func (s *subscription) replays(d *Event) bool {
	return s.share == nil && s.born < d.T && (s.discarded >= d.T || s.gone >= d.T || s.ev.Conn == d.Conn)
}

// liveAndRetained checks a message that has arrived both with and without RETAIN. One session may receive
// both only if the message was published before a SUBACK.
func (w *walker) liveAndRetained(ci int32, p *publish, live, retained *Event) {
	c := w.x.clients[ci]
	if c.conn(live.Conn).session != c.conn(retained.Conn).session {
		return
	}
	var subscribe *Event
	for _, s := range w.x.candidates(ci, p.Topic) {
		if !s.replays(retained) {
			continue
		}
		if subscribe = s.ev; !answered(subscribe) || subscribe.End > p.T {
			w.r.exempt(whileSubscribing)
			return
		}
	}
	if subscribe != nil && retained.QoS == 1 && retained.Conn != subscribe.Conn {
		w.r.duplicate(subscriberLeft)
		return
	}
	text := fmt.Sprintf("%s received %s both live and with RETAIN, although it was published after the SUBACK", c.name, message(live))
	w.r.add(duplicateRule(p), text, subscribe, p.Event, live, retained)
}
