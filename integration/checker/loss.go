package checker

import (
	"fmt"
	"slices"
	"sort"
)

// checkLoss checks that the subscribed sessions receive each message that was acknowledged (I1), each retained
// message that was stored (I14), and each will that was due (I15).
func (w *walker) checkLoss() {
	x, r := w.x, w.r
	for _, c := range x.clients {
		if c.drained == nil && slices.ContainsFunc(c.subs, func(s *subscription) bool { return s.qos > 0 && s.gone == forever }) {
			r.Undrained = append(r.Undrained, c.name)
		}
	}
	sort.Strings(r.Undrained)
	for pi := range x.pubs {
		p := &x.pubs[pi]
		switch {
		case p.will:
		case p.End != 0 && p.Code >= refused:
			r.Refused++
		case !p.acked():
			r.Unknown++
			r.exempt(noAnswer)
		default:
			r.Acked[min(p.QoS, 2)]++
		}
		if p.owed == forever {
			continue
		}
		for _, ci := range x.interested(p.Topic) {
			w.checkReached(ci, int32(pi))
		}
	}
}

func (w *walker) checkReached(ci, pi int32) {
	c, p := w.x.clients[ci], &w.x.pubs[pi]
	received := w.seen[receptionKey{ci, pi}] != nil
	var why row
	for _, s := range w.x.candidates(ci, p.Topic) {
		if s.share != nil || s.sure >= p.T || s.ending < p.T || s.ev.NoLocal && p.Client == c.name {
			continue
		}
		var proof *Event
		if proof, why = w.owesUnexpired(s, p); proof == nil {
			continue
		}
		if !received && w.overflowed(s, p, proof) {
			why = queueFull
			continue
		}
		w.r.MustReach++
		if !received {
			rule, because := p.promise()
			text := fmt.Sprintf("%s never received %s, which was %s", c.name, message0(p), because)
			k := c.conn(s.ev.Conn)
			w.r.add(rule, text, k.Event, k.closed, s.ev, p.Event, p.read, proof)
		}
		return
	}
	if !received && why != "" {
		w.r.exempt(why)
	}
}

// promise returns the guarantee by which a message must arrive, and the reason.
func (p *publish) promise() (rule, because string) {
	switch {
	case p.will:
		return "I15", "a will that was due"
	case !p.acked():
		return "I14", "stored as the retained message"
	}
	return "I1", fmt.Sprintf("acknowledged with 0x%02x", p.Code)
}

// routed returns when a message that is owed has certainly entered the queues of its subscribers.
func (x *index) routed(p *publish) int64 {
	if p.acked() {
		return p.End
	}
	return x.deadline(p.owed, 0)
}

// owes returns the event by which a subscription must have received a message. Otherwise it returns the row
// that excuses a loss, or neither if the history ends too early to tell.
func (w *walker) owes(s *subscription, p *publish) (*Event, row) {
	x, c := w.x, w.x.clients[s.client]
	routed := x.routed(p)
	switch {
	case p.QoS == 0 || s.qos == 0:
		return nil, atMostOnce
	case x.undone(p.T, routed):
		return nil, restored
	case x.denial(p.Topic) != "":
		return nil, x.denial(p.Topic)
	case c.cannotTake(p):
		return nil, tooLarge
	case c.drained != nil && p.owed < c.drained.T && c.drained.T <= s.discarded && s.ending >= min(routed, c.drained.T):
		return c.drained, ""
	case s.ending < routed:
		return nil, noSubscription
	}
	// A session that ends loses only the tail of its queue.
	k := c.conn(s.ev.Conn)
	if st := w.streams[p.stream(s.client, k.session)]; st != nil && st.first != nil && x.published(st.first).T > routed {
		return st.first, ""
	}
	if k.Expiry == 0 && x.caughtUp(k, p.owed) {
		return k.closed, ""
	}
	return nil, s.discardedBy
}

// caughtUp reports whether a connection lasted long enough to receive what was due at a time, and was not
// working off a backlog when it ended (E3).
func (x *index) caughtUp(k *connection, due int64) bool {
	end := k.ended()
	if k.closed == nil || x.deadline(due, 0) > end {
		return false
	}
	return k.last == nil || x.published(k.last).T > due || k.inflight == 0 && k.last.T+x.slack() < end
}

// headerRoom bounds what a PUBLISH needs besides its payload.
const headerRoom = 256

// cannotTake reports whether a message may have exceeded the Maximum Packet Size of the client.
func (c *client) cannotTake(p *publish) bool {
	return c.limited && slices.ContainsFunc(c.conns, func(k *connection) bool {
		return k.MaxPacket != 0 && p.Size+headerRoom > k.MaxPacket && (k.successor == nil || k.successor.End > p.T)
	})
}
