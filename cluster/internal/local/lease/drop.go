package lease

import (
	"maps"
	"time"
)

// Drop deletes the records of the nodes that gone selects. Their leases must have expired.
func (b *Ledger) Drop(gone func(node string) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.seen, func(node string, _ time.Time) bool { return gone(node) })
}

// Drop deletes the records of the nodes that gone selects. Their leases must have expired.
func (e *Expiries) Drop(gone func(node string) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.nodes, func(node string, _ expiry) bool { return gone(node) })
}
