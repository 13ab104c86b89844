package qos

// sendOrder relates the two kinds of delivery while both are in flight. Both fields of its marks rise, so the packet
// IDs bound their number.
type sendOrder struct {
	marks []orderMark
	first int // the marks before it are unused
}

// orderMark says that the connection-scoped deliveries below the position local were sent before the inbox
// deliveries from seq on.
type orderMark struct{ seq, local uint64 }

// noteOrder follows the admission of an inbox delivery.
func (w *Window) noteOrder(seq uint64) {
	if w.local.Len() == 0 {
		return
	}
	if w.order == nil {
		w.order = new(sendOrder)
	}
	o := w.order
	used := o.used(w)
	if n := len(used); n > 0 && used[n-1].local == w.local.f.next {
		return
	}
	if o.first >= len(used) {
		o.marks, o.first = append(o.marks[:0], used...), 0
	}
	o.marks = append(o.marks, orderMark{seq, w.local.f.next})
}

// used returns the marks that say something about the deliveries in flight, which must include both kinds.
func (o *sendOrder) used(w *Window) []orderMark {
	oldest, _ := w.Oldest()
	m := o.marks[o.first:]
	for len(m) > 1 && m[1].seq <= oldest || len(m) > 0 && m[0].local <= w.local.f.base {
		m, o.first = m[1:], o.first+1
	}
	return m
}

// PrecedesInbox reports whether a packet ID belongs to a connection-scoped delivery that was sent before every inbox
// delivery in flight, of which there may be none. Abandoned deliveries do not count.
func (w *Window) PrecedesInbox(pid uint16) bool {
	f, position, ok := w.find(pid)
	if !ok || f == &w.inbox {
		return false
	}
	oldest, inFlight := w.Oldest()
	if !inFlight || w.order == nil {
		return !inFlight
	}
	m := w.order.used(w)
	return len(m) > 0 && m[0].seq <= oldest && position < m[0].local
}
