package lease

import "time"

// Overdue reports whether a node has missed its renewals. An expired lease alone does not show that, because an
// idle gateway wants none, and sends only one request per idleInterval.
func (e *Expiries) Overdue(node string, now time.Time, idleInterval time.Duration) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.expiryLocked(node)
	if known.drift == 0 { // its last request neither wanted nor reported a lease
		return now.After(known.at.Add(idleInterval + e.length))
	}
	return now.After(known.at.Add(known.drift))
}
