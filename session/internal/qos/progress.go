package qos

// Progress returns the position of the oldest delivery in flight and the position after the newest one, for
// inbox deliveries and for connection-scoped ones. Positions only grow. The two are equal if nothing is in flight.
func (w *Window) Progress() (oldest, next [2]uint64) {
	next = [2]uint64{w.inbox.next, w.local.f.next}
	oldest = next
	if seq, ok := w.Oldest(); ok {
		oldest[0] = seq
	}
	if w.local.f.n > 0 {
		oldest[1] = w.local.f.base
	}
	return oldest, next
}
