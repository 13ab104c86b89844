package checker

import (
	"fmt"
	"slices"
)

// roundingS is how many seconds a remaining interval can gain. It is rounded up when a message leaves a shard, and
// a message passes through at most two.
const roundingS = 2

// lifeLeft returns the least that can be left of the Message Expiry Interval of a message at a time, in ns.
func (x *index) lifeLeft(p *publish, at int64) int64 {
	switch {
	case p.Lifetime == 0:
		return forever
	case x.restoredWithWrongClock(p.T, at):
		return 0
	}
	return int64(p.Lifetime)*1e9 - (at - p.T) - x.slack()
}

// restoredWithWrongClock reports whether a restore during a period misjudged the age of its backup.
func (t *timeline) restoredWithWrongClock(from, to int64) bool {
	return slices.ContainsFunc(t.rollbacks, func(b rollback) bool { return b.wrongClock && from < b.at && b.at < to })
}

// mayMissOutage reports whether the cluster may have been unable to measure an outage in a period. That takes a
// restore, or a crash together with a wrong wall clock.
func (t *timeline) mayMissOutage(from, to int64) bool {
	return slices.ContainsFunc(t.rollbacks, func(b rollback) bool { return from < b.at && b.at < to }) ||
		slices.ContainsFunc(t.outages, func(o outage) bool { return o.crash && o.wrongClock && o.affects(from, to) })
}

// olderThan reports whether an acknowledged message had certainly waited for so many seconds when the broker sent d.
// Outages count. A fault can delay a packet that was sent in time, but not into a later connection.
func (x *index) olderThan(p *publish, d *Event, seconds uint32) bool {
	stored, age := p.answeredAt(), int64(seconds)*1e9
	if d.T > x.deadline(stored, age) {
		return true
	}
	if x.mayMissOutage(p.T, d.T) {
		return false
	}
	if len(p.resent) > 0 { // D1: the copy that was not acknowledged may commit later
		stored = x.deadline(stored, 0)
	}
	connected := x.clients[x.clientOf[d.Client]].conn(d.Conn).T
	return connected > stored+age+settling+x.standstill || d.T > x.deadline(stored+age, 0)
}

// checkLifetime checks the Message Expiry Interval of a delivery (I12). It shows a clock that has jumped long
// before a message is lost to it.
func (w *walker) checkLifetime(p *publish, d *Event) {
	x, how := w.x, ""
	switch {
	case p.Lifetime == 0 && x.mayCapLifetime(p, d):
	case d.Lifetime > p.Lifetime:
		how = "with a longer expiry interval than it was published with"
	case p.Lifetime == 0:
	case d.Lifetime != 0 && int64(d.Lifetime+1)*1e9 < x.lifeLeft(p, d.T):
		how = "with less of its expiry interval than can have been left"
	case d.Dup || !p.acked() || x.restoredWithWrongClock(p.T, d.T):
	case x.olderThan(p, d, p.Lifetime):
		how = "after it had expired" // v5:MQTT-3.3.2-5
	case d.Lifetime != 0 && x.olderThan(p, d, p.Lifetime-d.Lifetime+roundingS):
		how = "with more of its expiry interval than can have been left" // v5:MQTT-3.3.2-6
	}
	if how != "" {
		w.r.add("I12", fmt.Sprintf("%s received %s %s", d.Client, message(d), how), p.Event, d)
	}
}

// passedOver returns the first delivery to a client that the publisher sent after p had been routed, with the
// same topic and QoS. The session queue no longer had p then. It returns nil if there is none.
func (w *walker) passedOver(s *subscription, p *publish) *Event {
	session := w.x.clients[s.client].conn(s.ev.Conn).session
	for _, d := range w.stream(p.stream(s.client, session)).firsts {
		if w.x.published(d).T > w.x.routed(p) {
			return d
		}
	}
	return nil
}

// owesUnexpired is owes for a message that may have an expiry interval (E5).
func (w *walker) owesUnexpired(s *subscription, p *publish) (*Event, row) {
	proof, why := w.owes(s, p)
	if proof == nil || w.x.lifeLeft(p, proof.T) > 0 {
		return proof, why
	}
	if d := w.passedOver(s, p); d != nil && w.x.lifeLeft(p, d.T) > 0 {
		return d, ""
	}
	return nil, expired
}
