package checker

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
)

// A topic with retained messages is a register. Every value is written once, so whether its history is
// linearizable can be decided in almost linear time (Gibbons and Korach, Testing shared memories, 1997): a
// value and its reads form a zone, from the first return to the last invoke. A zone in which the first return
// comes first is a time in which the register surely held that value: two of them may not overlap, and no
// value may have come and gone inside of one.

// zone is one writing of a value to a register with its reads. From < To: the register surely held it in
// between.
type zone struct {
	value    uint64 // index of the publish + 1; 0: nothing was ever retained
	sent     int64  // when it was written
	from, to int64  // the first return and the last invoke
	sample   *Event // a read, or the publish if there is none
}

// forward tells that the register surely held the value for a while.
func (z *zone) forward() bool { return z.from < z.to }

// checkRegisters checks I13 and I14, and marks the unacknowledged values that were stored as owed.
func (w *walker) checkRegisters() {
	x, r := w.x, w.r
	writes := map[string][]int{}
	for pi := range x.pubs {
		if p := &x.pubs[pi]; p.Retain && (p.End == 0 || p.Code < refused) {
			writes[p.Topic] = append(writes[p.Topic], pi)
			if p.read != nil && !p.acked() {
				p.owed = min(p.owed, p.read.T)
			}
		}
	}
	byTopic := map[string][]*Event{}
	for _, e := range x.reads {
		byTopic[e.Topic] = append(byTopic[e.Topic], e)
		if p := x.published(e); p != nil && !p.acked() {
			p.owed = min(p.owed, e.End)
		}
	}
	topics := make([]string, 0, len(byTopic))
	for t := range byTopic {
		topics = append(topics, t)
	}
	sort.Strings(topics)
	for _, t := range topics {
		r.Reads += len(byTopic[t])
		for era := range len(x.rollbacks) + 1 {
			reads := slices.DeleteFunc(slices.Clone(byTopic[t]), func(e *Event) bool { return x.era(e.T) != era })
			x.checkRegister(r, t, era, writes[t], reads)
			x.checkRetainedWills(r, writes[t], reads)
			x.checkLateValues(r, writes[t], reads)
			w.checkGaps(writes[t], reads)
		}
	}
}

// storedBy returns when a retained message had certainly been stored, as seen after so many restores. It
// returns forever if the message may never have been stored.
func (x *index) storedBy(p *publish, era int) int64 {
	end := int64(forever)
	switch ci, known := x.clientOf[p.Client]; {
	case p.QoS == 0 && p.read == nil, p.owed == forever: // E2, U1
	case p.will || p.QoS == 0:
		end = x.deadline(p.owed, 0)
	case p.acked():
		end = p.End
	case known && !p.again: // it cannot take effect long after its connection has ended
		end = x.deadline(x.clients[ci].conn(p.Conn).ended(), 0)
	}
	for _, b := range x.rollbacks[:era] {
		if p.T < b.at && end > b.backup {
			return forever // E12
		}
	}
	return end
}

// checkRetainedWills checks that a will never replaces what a later connection of its client has retained.
func (x *index) checkRetainedWills(r *Report, writes []int, reads []*Event) {
	for _, e := range reads {
		will := x.published(e)
		if will == nil || !will.will {
			continue
		}
		k := x.client(will.Client).conn(will.Conn)
		for _, pi := range writes {
			p := &x.pubs[pi]
			if k.successor != nil && p.Client == k.Client && p.Conn >= k.successor.Conn && !p.will && x.storedBy(p, x.era(e.T)) < e.T {
				r.add("I13", fmt.Sprintf("the will %s replaced %s of a later connection", message0(will), message0(p)), k.Event, k.successor, p.Event, e)
				break
			}
		}
	}
}

// checkLateValues checks that a QoS 0 value never replaces what a later connection of its
// client has had acknowledged. It takes a topic with one writer, because another one's value ends that protection.
func (x *index) checkLateValues(r *Report, writes []int, reads []*Event) {
	for _, e := range reads {
		old := x.published(e)
		if old == nil || old.will || old.QoS > 0 || len(x.rollbacks) > 0 ||
			slices.ContainsFunc(writes, func(pi int) bool { return x.pubs[pi].Client != old.Client }) {
			continue
		}
		for _, pi := range writes {
			if p := &x.pubs[pi]; !p.will && p.QoS > 0 && p.Conn > old.Conn && p.answeredAt() < e.T && answered(x.client(old.Client).conn(old.Conn).Event) {
				r.add("I13", fmt.Sprintf("%s replaced %s of a later connection", message0(old), message0(p)), old.Event, p.Event, e)
				break
			}
		}
	}
}

func (x *index) checkRegister(r *Report, topic string, era int, writes []int, reads []*Event) {
	zones := map[uint64][]*zone{0: {{sent: -1, from: -1, to: -1}}}
	for _, pi := range writes {
		p := &x.pubs[pi]
		zones[uint64(pi)+1] = p.writings(uint64(pi)+1, x.storedBy(p, era), p.QoS == 1 || x.undone(p.T, p.answeredAt()))
	}
	for _, e := range reads {
		of := zones[x.valueOf(e)]
		z, sure := writingOf(of, e)
		switch {
		case of == nil:
			r.add("I13", fmt.Sprintf("%s read %s from %s, which nobody published there", e.Client, message(e), topic), e)
			continue
		case z.value != 0 && e.End < x.pubs[z.value-1].T:
			r.add("I13", fmt.Sprintf("%s read %s before it was published", e.Client, message(e)), e, x.pubs[z.value-1].Event)
			continue
		case !sure:
			continue
		}
		z.from = min(z.from, e.End)
		if e.T > z.to {
			z.to, z.sample = e.T, e
		}
	}
	list := make([]*zone, 0, len(zones))
	for _, of := range zones {
		list = append(list, of...)
	}
	x.overlaps(r, topic, list)
}

// writings returns the writes of a publish that was stored by end. If rewrites is set, each resend may store
// the value again (D1), and only the last one is known to have returned.
func (p *publish) writings(value uint64, end int64, rewrites bool) []*zone {
	of := []*zone{{value: value, sent: p.T, from: forever, to: p.T, sample: p.Event}}
	for _, e := range p.resent {
		if rewrites {
			of = append(of, &zone{value: value, sent: e.T, from: forever, to: e.T, sample: e})
		}
	}
	slices.SortFunc(of, func(a, b *zone) int { return cmp.Compare(a.sent, b.sent) })
	of[len(of)-1].from = end
	return of
}

// writingOf is the writing that a read saw, the first one at least. It is not sure if the value was sent
// again while it was read (D1).
func writingOf(of []*zone, e *Event) (z *zone, sure bool) {
	for _, w := range of {
		switch {
		case z == nil || w.sent <= e.T:
			z = w
		case w.sent < e.End:
			return z, false
		}
	}
	return z, true
}

// valueOf is the value that a read returned, as zones name it; one that nobody wrote is named by no zone.
func (x *index) valueOf(e *Event) uint64 {
	if e.Seq == 0 {
		return 0
	}
	pi, ok := x.pubOf[msgKey{e.Publisher, e.Topic, e.Seq}]
	if !ok {
		return ^uint64(0)
	}
	return uint64(pi) + 1
}

// overlaps finds what no order of the operations explains.
func (x *index) overlaps(r *Report, topic string, list []*zone) {
	slices.SortFunc(list, func(a, b *zone) int {
		return int(min(max(min(a.from, a.to)-min(b.from, b.to), -1), 1))
	})
	var held *zone // the forward zone that reaches furthest
	for _, z := range list {
		if held != nil && (z.forward() && z.from < held.to || !z.forward() && z.to > held.from && z.from < held.to) {
			r.add("I13", fmt.Sprintf("the reads of retained %s cannot be put into any order: %s was there from its publish or first read to its last read, and %s in the middle of it",
				topic, x.valueName(held), x.valueName(z)), x.writeOf(held), held.sample, x.writeOf(z), z.sample)
		}
		if z.forward() && (held == nil || z.to > held.to) {
			held = z
		}
	}
}

func (x *index) valueName(z *zone) string {
	if z.value == 0 {
		return "nothing"
	}
	return message0(&x.pubs[z.value-1])
}

func (x *index) writeOf(z *zone) *Event {
	if z.value == 0 {
		return nil
	}
	return x.pubs[z.value-1].Event
}

// liveSlack is how long an acknowledged message may take to reach a clean session during a fault. Its node has
// the message before the acknowledgement, so the client either receives it or loses its connection.
const liveSlack = int64(9e9)

// checkGaps checks I14: a subscriber that has read a value receives every later one while it stays connected,
// including those that were published while it subscribed.
func (w *walker) checkGaps(writes []int, reads []*Event) {
	x := w.x
	lastRead := map[*publish]int64{}
	for _, e := range reads {
		lastRead[x.published(e)] = e.T
	}
	for _, e := range reads {
		ci, value := x.clientOf[e.Client], x.published(e)
		c := x.clients[ci]
		k := c.conn(e.Conn)
		end := min(k.ended(), x.events[len(x.events)-1].T)
		if at, _ := slices.BinarySearch(c.unsubscribes, e.T); at < len(c.unsubscribes) {
			end = min(end, c.unsubscribes[at])
		}
		if !slices.ContainsFunc(x.candidates(ci, e.Topic), func(s *subscription) bool { return s.ev.Conn == e.Conn && s.qos > 0 }) {
			continue // E2
		}
		stored := int64(-1)
		if value != nil {
			stored = min(x.storedBy(value, x.era(e.T)), e.End)
		}
		for _, pi := range writes {
			p, key := &x.pubs[pi], receptionKey{ci, int32(pi)}
			later := p != value && (p.T > stored || lastRead[p] > e.End) && x.era(p.T) == x.era(e.T)
			if !later || p.owed > end || p.QoS == 0 || w.seen[key] != nil || c.cannotTake(p) {
				continue
			}
			if p.will && p.T < e.End && lastRead[p] == 0 {
				continue // a later connection may have kept it from being stored
			}
			if x.deadline(max(p.owed, e.End), 0) < end || k.closed != nil && k.Expiry == 0 && p.acked() && p.End+liveSlack < end {
				w.r.add("I14", fmt.Sprintf("%s read retained %s and never saw the later %s", e.Client, message(e), message0(p)), e, p.Event, k.closed)
			}
		}
	}
}
