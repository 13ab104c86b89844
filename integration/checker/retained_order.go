package checker

import (
	"fmt"
	"maps"
	"slices"
)

// valueKey names the retained messages of one topic as one session sees them.
type valueKey struct {
	client, session int32
	topic           string
}

// sourceKey names the messages of one publisher among them.
type sourceKey struct {
	valueKey
	publisher string
}

// values is what a session has received of them, without retransmissions.
type values struct {
	last *Event // live or with RETAIN
	live *Event // the last live one that can have been stored only once
}

// succession says that a subscriber received one retained message directly after another, both live.
type succession struct{ earlier, later *Event }

// willKey names the will of one connection as one session sees it.
type willKey struct {
	client, session int32
	publisher       string
	conn            int32
}

// noteValue records a new copy of a retained message.
func (w *walker) noteValue(key valueKey, p *publish, d *Event, first bool) {
	if w.x.mayBeUnstored(p, d) {
		return
	}
	v := w.values[key]
	v.last = d
	rewritten := p.again && p.QoS == 1 || p.wrong // D1, D5
	if first && !d.Retain && !rewritten && w.x.era(p.T) == w.x.era(d.T) {
		if v.live != nil && v.live.Conn <= d.Conn { // a replaced connection may still receive (U4)
			w.successions = append(w.successions, succession{v.live, d})
		}
		v.live = d
	}
	w.values[key] = v
}

// mayBeUnstored reports whether a QoS 0 message may have met a limit of retained messages. The broker then delivers
// it without retaining it (docs/configuration.md), so it has no place in the stored order.
func (x *index) mayBeUnstored(p *publish, d *Event) bool {
	return p.QoS == 0 && !d.Retain && slices.ContainsFunc(x.full, func(e *Event) bool {
		return e.T < d.T && p.T < x.deadline(e.End, 0)
	})
}

// willOrder checks I4 for the first live delivery of a message. A will follows those publishes of its connection
// that have its topic and arrive with its QoS. Even if their node fails, a will above QoS 0 follows the acknowledged
// ones of any topic, and a retained will follows the retained ones of its topic.
func (w *walker) willOrder(key willKey, p *publish, d *Event) {
	if p.will {
		w.wills[key] = d
		return
	}
	got := w.wills[key]
	if got == nil || p.again || got.Conn > d.Conn {
		return
	}
	will := w.x.published(got)
	switch {
	case p.acked() && d.QoS > 0 && got.QoS > 0, p.Retain && will.Retain && p.Topic == will.Topic:
	case p.Topic != will.Topic || d.QoS != got.QoS:
		return
	case w.x.stranded(p.Event, d):
		w.r.exempt(noAnswer)
		return
	}
	w.r.add("I4", fmt.Sprintf("%s received %s after the will of the same connection", d.Client, message(d)), p.Event, got, d)
}

// checkStoredOrder checks that subscribers receive the retained messages of a topic in the order in which they
// were stored (I14). The publishers, the readers and the other subscribers each know a part of that order.
func (w *walker) checkStoredOrder() {
	x := w.x
	lastRead := map[*publish]*Event{}
	for _, e := range x.reads {
		lastRead[x.published(e)] = e
	}
	seen := map[[2]*publish]succession{}
	for _, s := range w.successions {
		p, q := x.published(s.earlier), x.published(s.later)
		bad := func(rule, but string, proof ...*Event) {
			text := fmt.Sprintf("%s received the retained %s after %s, but %s", s.later.Client, message0(q), message0(p), but)
			w.r.add(rule, text, append(proof, p.Event, q.Event, s.earlier, s.later)...)
		}
		other, disputed := seen[[2]*publish{q, p}]
		switch read := lastRead[p]; {
		case x.abandonedBefore(q, p):
			bad("I9", "its client had abandoned that CONNECT for the newer connection")
		case q.QoS > 0 && q.answeredAt() < p.T:
			bad("I14", "it was acknowledged before that was sent")
		case read != nil && read.T > q.delivered.T && x.era(read.T) == x.era(q.T):
			bad("I14", "the topic retains the latter", read)
		case disputed:
			bad("I14", other.later.Client+" received them in the opposite order", other.earlier, other.later)
		}
		seen[[2]*publish{p, q}] = s
	}
}

// abandonedBefore reports whether a client sent p without ever getting a CONNACK, closed that connection, and
// then published q on an accepted one.
func (x *index) abandonedBefore(p, q *publish) bool {
	ci, known := x.clientOf[p.Client]
	if !known || p.Client != q.Client || p.will || q.will || p.again {
		return false
	}
	old, next := x.clients[ci].conn(p.Conn), x.clients[ci].conn(q.Conn)
	return !answered(old.Event) && answered(next.Event) && old.ended() < next.T
}

// checkLastValues checks that a subscriber that has drained its queue ends with the value that the topic
// retains, whether that came live or because of a SUBSCRIBE (I14).
func (w *walker) checkLastValues() {
	final := map[string]*Event{}
	for _, e := range w.x.reads {
		final[e.Topic] = e
	}
	for _, topic := range slices.Sorted(maps.Keys(final)) {
		if p := w.x.published(final[topic]); p != nil {
			for _, ci := range w.x.interested(topic) {
				w.checkLastValue(ci, p, final[topic])
			}
		}
	}
}

func (w *walker) checkLastValue(ci int32, p *publish, read *Event) {
	x, c := w.x, w.x.clients[ci]
	if c.drained == nil {
		return
	}
	end := c.drained.T
	if read.End > end || x.era(p.T) != x.era(end) || c.cannotTake(p) || x.lifeLeft(p, end) <= 0 {
		return
	}
	for _, s := range x.candidates(ci, p.Topic) {
		if s.share != nil || s.ev.NoLocal || s.sure > read.T || min(s.ending, s.discarded) < end {
			continue
		}
		if min(p.QoS, s.qos) == 0 && !x.owesAtQoS0(s, p) {
			continue // E2
		}
		if w.mayBeCancelled(valueKey{ci, c.conn(s.ev.Conn).session, p.Topic}, s, p) {
			continue // E2
		}
		if x.mayOverflow(s, p, end) {
			continue // E6
		}
		last := w.lastValue(s, p.Topic)
		if last != nil {
			if q := x.published(last); q == p || min(last.T, x.storedBy(q, x.era(end))) > read.T {
				return // it has that value, or one that may be newer than the read
			}
		}
		w.r.add("I14", fmt.Sprintf("the last value of %s is not the retained %s", c.name, message0(p)), s.ev, p.Event, last, read, c.drained)
		return
	}
}

// mayBeCancelled reports whether a value may have given way in a session queue: it has QoS 0, and the session has
// received a later QoS 0 message without RETAIN from the same publisher and topic.
func (w *walker) mayBeCancelled(key valueKey, s *subscription, p *publish) bool {
	q := w.plain[sourceKey{key, p.Client}]
	if q == nil || p.QoS > 0 || s.qos == 0 || w.x.clients[s.client].conn(s.ev.Conn).Expiry == 0 {
		return false
	}
	return q.Conn > p.Conn || q.Conn == p.Conn && !p.will && (q.will || q.Seq > p.Seq)
}

// lastValue returns the last retained message of a topic that the session of a subscription has received.
func (w *walker) lastValue(s *subscription, topic string) *Event {
	c := w.x.clients[s.client]
	last := w.values[valueKey{s.client, c.conn(s.ev.Conn).session, topic}].last
	for _, k := range c.conns {
		if d := w.values[valueKey{s.client, k.session, topic}].last; d != nil && k.Conn > s.ev.Conn && w.x.mayHaveResumed(c, s.ev.Conn, k.Conn) {
			last = d
		}
	}
	return last
}

// owesAtQoS0 reports whether a drained subscriber must have received a stored value at QoS 0. Its last connection
// has made the subscription or is older than the value, and there has been no fault since the value was sent.
func (x *index) owesAtQoS0(s *subscription, p *publish) bool {
	c := x.clients[s.client]
	if len(c.conns) == 0 || x.mayBeUnstored(p, c.drained) {
		return false
	}
	k, sent := c.conns[len(c.conns)-1], p.T
	if p.will {
		author := x.client(p.Client)
		sent = x.earliestEnd(author, author.conn(p.Conn))
	}
	stayed := answered(k.Event) && (k.End < sent || k.Conn == s.ev.Conn) && k.ended() >= c.drained.T
	return stayed && !x.disturbed(sent, c.drained.T)
}
