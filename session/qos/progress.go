package qos

// Progress returns the position of the oldest delivery in flight and the position after the newest one, for
// inbox deliveries and for connection-scoped ones. Positions only grow. The two are equal if nothing is in flight.
func (w *Window) Progress() (oldest, next [2]uint64) {
	for i, f := range [...]*flight{&w.inbox, &w.local.f} {
		oldest[i], next[i] = f.next, f.next
		if f.n > 0 {
			oldest[i] = f.base
		}
	}
	return oldest, next
}
