package checker

import (
	"cmp"
	"fmt"
	"slices"
)

// addWill makes the will of a connection a publish: the server may send it, and not twice.
func (x *index) addWill(e *Event) error {
	key := msgKey{e.Client, e.WillTopic, e.WillSeq}
	if _, twice := x.pubOf[key]; twice {
		return fmt.Errorf("history: will %d of %s to %s stands there twice", e.WillSeq, e.Client, e.WillTopic)
	}
	x.pubOf[key] = int32(len(x.pubs))
	x.pubs = append(x.pubs, publish{will: true, owed: forever, Event: &Event{
		Kind: Publish, T: e.T, Client: e.Client, Conn: e.Conn, Topic: e.WillTopic, Seq: e.WillSeq, QoS: e.WillQoS,
		Retain: e.WillRetain,
	}})
	return nil
}

// willNotice is how long after a will is due a subscriber that drains must have it, despite earlier faults.
const willNotice = int64(15e9)

// fate is what must become of a will.
type fate struct {
	// earliest is the time before which it must not be published. It is forever for a cancelled will.
	earliest int64
	// latest is when it has certainly been published, or forever. A subscriber that drains after due has it.
	latest, due int64
	// instead are later CONNECTs without an answer. Each may have replaced the will by its own (U1).
	instead []*connection
	// why names the row by which the outcome is uncertain.
	why row
}

func (x *index) willOf(k *connection) (int32, *publish) {
	pi := x.pubOf[msgKey{k.Client, k.WillTopic, k.WillSeq}]
	return pi, &x.pubs[pi]
}

// checkWills checks the timing of wills (I15), and marks those that the subscribers are owed. The rules for
// losses and duplicates do the rest.
func (x *index) checkWills(r *Report, seen map[receptionKey]*reception) {
	for _, c := range x.clients {
		for i, k := range c.conns {
			if k.WillTopic != "" {
				x.checkWill(r, seen, k, x.fateOf(c, i))
			}
		}
	}
}

func (x *index) checkWill(r *Report, seen map[receptionKey]*reception, k *connection, f fate) {
	pi, p := x.willOf(k)
	if f.why != "" {
		r.exempt(f.why)
	} else {
		r.Wills++
	}
	d := cmp.Or(p.delivered, p.read)
	switch {
	case d == nil:
		if !slices.ContainsFunc(f.instead, func(next *connection) bool { _, q := x.willOf(next); return q.delivered != nil }) {
			p.owed = f.due
		}
		return
	case x.era(d.T) != x.era(k.T) && x.undone(k.T, x.deadline(k.ended(), int64(k.WillDelay)*1e9)):
		r.exempt(restored)
		return
	case f.earliest == forever:
		r.add("I15", fmt.Sprintf("the will %s reached %s, although it was cancelled", message0(p), d.Client), k.Event, k.closed, k.successor, d)
	case d.T < f.earliest:
		r.add("I15", fmt.Sprintf("the will %s reached %s before it was due", message0(p), d.Client), k.Event, k.closed, d)
	}
	p.owed = min(d.T, f.due)
	if d.T < f.latest {
		return
	}
	for _, ci := range x.interested(k.WillTopic) {
		if rec := seen[receptionKey{ci, pi}]; rec != nil && x.deadline(x.clients[ci].conn(rec.first.Conn).End, 0) <= f.latest {
			r.add("I15", fmt.Sprintf("the will %s reached %s late", message0(p), rec.first.Client), k.Event, k.closed, rec.first)
		}
	}
}

// fateOf returns what must become of the will of a connection.
func (x *index) fateOf(c *client, i int) fate {
	k := c.conns[i]
	delay := int64(min(k.WillDelay, k.Expiry)) * 1e9
	ended := x.earliestEnd(c, k)
	f := fate{earliest: x.notBefore(ended, delay), latest: forever, due: forever}
	for _, next := range c.conns[i+1:] {
		if next.Clean || next.Expiry < k.Expiry { // the end of the session makes the will due
			f.earliest = min(f.earliest, next.T)
		}
		if answered(next.Event) && answered(k.Event) {
			if delay > 0 && next.End < f.earliest {
				f.earliest = forever
				return f
			}
			break
		}
	}
	bye := k.closed != nil && k.closed.Bye
	switch {
	case k.Code != 0:
		f.earliest = forever // the broker refused the CONNECT
	case !answered(k.Event):
		f.why = noAnswer
	case k.ended() == forever, bye && k.successor != nil && k.successor.End < k.closed.T:
		f.why = uncertainEnd
	case bye && x.mayLoseDisconnect(k):
		f.why = lostDisconnect
	case bye:
		f.earliest = forever
	default:
		x.whenDue(&f, k.ended(), delay, c.conns[i+1:])
	}
	return f
}

// whenDue completes the fate of a will whose connection was lost, given the later CONNECTs of its client.
func (x *index) whenDue(f *fate, lost, delay int64, later []*connection) {
	for _, next := range later {
		if delay == 0 || next.T > x.deadline(lost, delay) {
			break
		}
		switch {
		case next.Code != 0:
		case answered(next.Event) && next.Clean:
			lost, delay = next.End, 0
		case answered(next.Event):
			f.why = uncertainEnd
			return
		case next.WillTopic == "":
			f.why = noAnswer
			return
		default:
			f.instead = append(f.instead, next)
			lost, delay = next.T, max(delay, int64(next.WillDelay)*1e9)
		}
	}
	f.latest = x.deadline(lost, delay)
	f.due = min(f.latest, lost+delay+willNotice)
}
