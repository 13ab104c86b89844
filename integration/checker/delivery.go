package checker

import (
	"fmt"
	"slices"
)

type receptionKey struct{ client, pub int32 }

// stream is what I4 orders: one publisher session, topic and QoS as one session sees it.
type stream struct {
	firstSeq uint64 // highest sequence received for the first time
	first    *Event
	firsts   []*Event // each value that first has had
	conn     int32    // of connSeq
	connSeq  uint64
	connLast *Event
	replay   *Event // the last delivery with RETAIN
}

type streamKey struct {
	client, session  int32
	publisher, topic string
	qos              byte
	will             bool // wills have their own sequence numbers, so willOrder places them among the publishes
}

func (p *publish) stream(ci, session int32) streamKey {
	return streamKey{ci, session, p.Client, p.Topic, p.QoS, p.will}
}

// walker goes once over the deliveries and acknowledgements of a history.
type walker struct {
	x *index
	r *Report
	// seen has the deliveries without RETAIN, and replayed those with it.
	seen, replayed map[receptionKey]*reception
	streams        map[streamKey]*stream
	// inflight maps a packet ID to its delivery until that is acknowledged.
	inflight map[flightKey]flight

	values      map[valueKey]values
	successions []succession
	wills       map[willKey]*Event
	// plain has the last QoS 0 message without RETAIN that a session has received from each source.
	plain map[sourceKey]*publish
}

type flightKey struct {
	client, session int32
	id              uint16
}

type flight struct {
	pub  int32
	ev   *Event
	conn *connection
}

func (x *index) checkDeliveries(r *Report) *walker {
	w := &walker{
		x: x, r: r, seen: map[receptionKey]*reception{}, replayed: map[receptionKey]*reception{},
		streams: map[streamKey]*stream{}, inflight: map[flightKey]flight{},
		values: map[valueKey]values{}, wills: map[willKey]*Event{}, plain: map[sourceKey]*publish{},
	}
	for i := range x.events {
		e := &x.events[i]
		switch e.Kind {
		case Deliver:
			r.Deliveries++
			w.deliver(e)
		case Acked:
			w.acked(e)
		}
	}
	return w
}

func (w *walker) deliver(d *Event) {
	if d.Err != "" {
		w.r.add("I7", fmt.Sprintf("%s received what nobody published: %s", d.Client, d.Err), d)
		return
	}
	pi, ok := w.x.pubOf[msgKey{d.Publisher, d.Topic, d.Seq}]
	if !ok {
		w.r.add("I7", fmt.Sprintf("%s received message %d of %s on %s, which was never published there", d.Client, d.Seq, d.Publisher, d.Topic), d)
		return
	}
	ci := w.x.clientOf[d.Client]
	p := &w.x.pubs[pi]
	w.phantom(ci, p, d)
	w.checkLifetime(p, d)
	k := w.x.clients[ci].conn(d.Conn)
	k.last = d
	w.packetID(ci, pi, k, d)
	key, seen, earliest := receptionKey{ci, pi}, w.seen, &p.delivered
	if d.Retain {
		seen, earliest = w.replayed, &p.read
	}
	if *earliest == nil {
		*earliest = d
	}
	rec := seen[key]
	if rec != nil {
		w.repeated(ci, p, rec, d)
	} else {
		seen[key] = &reception{first: d, last: d}
		if p.Retain && w.seen[key] != nil && w.replayed[key] != nil {
			w.liveAndRetained(ci, p, w.seen[key].first, w.replayed[key].first)
		}
	}
	if w.x.own(ci, d.Topic) {
		if p.Retain && seen[key].newest().first == d {
			w.noteValue(valueKey{ci, k.session, d.Topic}, p, d, rec == nil)
		}
		if p.QoS == 0 && !p.Retain {
			w.plain[sourceKey{valueKey{ci, k.session, d.Topic}, p.Client}] = p
		}
		if rec == nil && !d.Retain {
			w.willOrder(willKey{ci, k.session, p.Client, p.Conn}, p, d)
		}
	}
	if p.will && !answered(w.x.client(p.Client).conn(p.Conn).Event) {
		return // the CONNECT may have been committed after later ones (U1)
	}
	st := w.stream(p.stream(ci, k.session))
	if d.Retain {
		w.retainedOrder(st, p, d)
		st.replay = d
		return
	}
	if rec == nil {
		w.firstOrder(ci, st, p, d)
		w.replayOrder(ci, st.replay, p, d)
	}
	w.connOrder(ci, st, p, d, rec != nil)
}

// phantom holds I7 and I6: the delivery follows from its publish and a subscription of the session.
func (w *walker) phantom(ci int32, p *publish, d *Event) {
	name := message(d)
	bad := func(rule, format string, args ...any) {
		slice := []*Event{p.Event, d}
		for _, s := range w.x.candidates(ci, d.Topic) {
			slice = append(slice, s.ev)
		}
		w.r.add(rule, fmt.Sprintf("%s received %s: ", d.Client, name)+fmt.Sprintf(format, args...), slice[:min(len(slice), 6)]...)
	}
	switch {
	case d.T < p.T:
		bad("I7", "it was published later")
	case p.End != 0 && p.Code >= refused:
		bad("I7", "it was refused with 0x%02x", p.Code)
	case w.x.denial(d.Topic) != "":
		bad("I30", "the ACL denies it")
	case d.Retain && !p.Retain:
		bad("I7", "with RETAIN, and it was not retained")
	case d.Props != "" && p.Props != "" && d.Props != p.Props:
		bad("I7", "properties %s, published were %s", d.Props, p.Props)
	}
	held, fits := false, false
	for _, s := range w.x.candidates(ci, d.Topic) {
		if s.born > d.T || s.gone < p.T || d.Retain && s.share != nil {
			continue
		}
		held = true
		fits = fits || d.QoS == min(s.qos, p.QoS)
	}
	switch {
	case !held && slices.ContainsFunc(w.x.candidates(ci, d.Topic), func(s *subscription) bool { return s.born < p.T && s.gone < p.T }):
		bad("I6", "it was published after the subscription had ended")
	case !held:
		bad("I7", "the session had no subscription that matches")
	case !fits:
		bad("I7", "with QoS %d, which is not the lower one of what was published and granted", d.QoS)
	}
}

// packetID checks I17 and I18: the messages in flight have different packet IDs, and do not exceed Receive
// Maximum. Both need a client that records its acknowledgements.
func (w *walker) packetID(ci, pi int32, k *connection, d *Event) {
	if d.QoS == 0 || !w.x.clients[ci].acks && k.ReceiveMax == 0 {
		return
	}
	key := flightKey{ci, k.session, d.PacketID}
	if old, taken := w.inflight[key]; taken {
		old.conn.inflight--
		if old.pub != pi {
			w.r.add("I17", fmt.Sprintf("%s received %s with packet id %d, which still stands for %s", d.Client, message(d), d.PacketID, message(old.ev)), old.ev, d)
		}
	}
	w.inflight[key] = flight{pi, d, k}
	if k.inflight++; k.ReceiveMax != 0 && k.inflight > int(k.ReceiveMax) {
		w.r.add("I18", fmt.Sprintf("%s has %d messages in flight, and its Receive Maximum is %d", d.Client, k.inflight, k.ReceiveMax), k.Event, d)
	}
}

func (w *walker) acked(a *Event) {
	ci := w.x.clientOf[a.Client]
	pi, ok := w.x.pubOf[msgKey{a.Publisher, a.Topic, a.Seq}]
	if !ok {
		return
	}
	c := w.x.clients[ci]
	key := flightKey{ci, c.conn(a.Conn).session, a.PacketID}
	seen := w.seen
	if f, there := w.inflight[key]; there && f.pub == pi {
		delete(w.inflight, key)
		f.conn.inflight--
		if f.ev.Retain {
			seen = w.replayed
		}
	}
	var latest *reception
	for rec := seen[receptionKey{ci, pi}]; rec != nil; rec = rec.next {
		if rec.last.PacketID == a.PacketID {
			latest = rec
		}
	}
	if latest != nil {
		latest.ack = a
	}
}

// firstOrder checks I4 for first receptions.
func (w *walker) firstOrder(ci int32, st *stream, p *publish, d *Event) {
	switch {
	case d.Seq >= st.firstSeq:
		st.firstSeq, st.first, st.firsts = d.Seq, d, append(st.firsts, d)
	case p.again && !w.x.promised(ci, p, d):
		w.r.exempt(publisherResent) // it was sent before the subscription existed, and again after later ones
	case p.again && p.QoS == 1 && w.x.lifeLeft(p, st.first.T) <= 0:
		w.r.exempt(publisherResent) // the copy that was in order has expired (E5)
	case p.again && slices.ContainsFunc(w.x.candidates(ci, d.Topic), func(s *subscription) bool { return w.x.mayOverflow(s, p, st.first.T) }):
		w.r.exempt(publisherResent) // the copy that was in order was dropped (E6)
	default:
		w.overtaken(ci, p, st.first, d, "for the first time")
	}
}

// stranded reports whether the cluster may have gone on without waiting for a sending, which has arrived as d (U1).
// A will and the client's next connection wait for the publishes of an accepted connection, unless there is a fault.
func (x *index) stranded(sending, d *Event) bool {
	ci, known := x.clientOf[sending.Client]
	if !known {
		return true
	}
	k := x.clients[ci].conn(sending.Conn)
	return !answered(k.Event) || x.disturbed(sending.T, d.T)
}

// connOrder checks I4 for one connection: redeliveries come in the original order.
func (w *walker) connOrder(ci int32, st *stream, p *publish, d *Event, repeated bool) {
	switch {
	case st.conn != d.Conn || d.Seq >= st.connSeq:
		st.conn, st.connSeq, st.connLast = d.Conn, d.Seq, d
	case repeated && p.again:
		w.r.exempt(publisherResent)
	case repeated:
		w.overtaken(ci, p, st.connLast, d, "again")
	}
}

// overtaken checks the delivery d of p, which has arrived after a later message of its stream.
func (w *walker) overtaken(ci int32, p *publish, later, d *Event, how string) {
	x, q := w.x, w.x.published(later)
	switch {
	case p.overtakenBy(q):
		w.r.exempt(publisherAtFault)
	case !p.will && p.Conn != q.Conn && !p.again && p.answeredAt() > q.T && x.stranded(p.Event, d):
		w.r.exempt(noAnswer) // the publisher abandoned it on an earlier connection
	case x.era(p.T) != x.era(d.T) && x.undone(p.T, p.answeredAt()):
		w.r.exempt(restored)
	case !x.own(ci, d.Topic) && x.reassigned(x.candidates(ci, d.Topic)[0].share, p, d.T):
		w.r.exempt(subscriberLeft)
	default:
		w.r.add("I4", fmt.Sprintf("%s received %s %s after %s", d.Client, message(d), how, message(later)), p.Event, later, d)
	}
}

// retainedOrder checks I4 for a delivery with RETAIN: it does not follow the message that has replaced it.
func (w *walker) retainedOrder(st *stream, p *publish, d *Event) {
	if st.conn != d.Conn || st.connLast == nil {
		return
	}
	if q := w.x.published(st.connLast); q.Retain && q.QoS > 0 && q.T > p.answeredAt() {
		w.r.add("I4", fmt.Sprintf("%s received %s with RETAIN after %s", d.Client, message(d), message0(q)), p.Event, q.Event, st.connLast, d)
	}
}

// replayOrder checks I4 for a new subscriber: the value that came with RETAIN is not followed by one that it has
// replaced. A resend may store the older value again (D1).
func (w *walker) replayOrder(ci int32, replay *Event, p *publish, d *Event) {
	if replay == nil || replay.Conn != d.Conn || replay.Seq <= d.Seq {
		return
	}
	if p.Retain && !p.again && w.x.replays(ci, replay) == 1 && !w.x.mayBeUnstored(p, d) {
		w.overtaken(ci, p, replay, d, "live")
	}
}

// published returns the publish of a delivery or a read, or nil if there is none.
func (x *index) published(d *Event) *publish {
	if pi, ok := x.pubOf[msgKey{d.Publisher, d.Topic, d.Seq}]; ok {
		return &x.pubs[pi]
	}
	return nil
}

// promised tells whether a subscription of a client surely held from the first sending of a message to a
// delivery.
func (x *index) promised(ci int32, p *publish, d *Event) bool {
	return slices.ContainsFunc(x.candidates(ci, p.Topic), func(s *subscription) bool {
		return s.share == nil && s.sure < p.T && s.gone > d.T
	})
}

func (w *walker) stream(key streamKey) *stream {
	st := w.streams[key]
	if st == nil {
		st = &stream{}
		w.streams[key] = st
	}
	return st
}

func message(e *Event) string { return fmt.Sprintf("%s/%s#%d", e.Publisher, e.Topic, e.Seq) }
