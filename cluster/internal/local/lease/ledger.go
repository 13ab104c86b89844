package lease

import (
	"sync"
	"time"
)

// Margin is added to a lease at the control leader, for clocks that run at different rates. The leader counts
// from the receipt of a renewal and the gateway from its sending, so the lease ends at the gateway first.
const Margin = 500 * time.Millisecond

// Ledger is what the control leader knows of the gateways' leases. It lives
// in memory: a new leader starts by giving everybody a full lease.
type Ledger struct {
	mu   sync.Mutex
	seen map[string]time.Time
	// coming counts the registrations under way for each node. It holds barred while the node's removal is
	// being committed.
	coming map[string]int
}

// barred is the value in coming for a node that must not register.
const barred = -1

// NewLedger returns an empty Ledger.
func NewLedger() *Ledger {
	return &Ledger{seen: map[string]time.Time{}, coming: map[string]int{}}
}

// BeginRegistration notes that a process of node registers. It returns false while the node's removal is
// being committed, because the removal would take the new lease away.
func (b *Ledger) BeginRegistration(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.coming[node] == barred {
		return false
	}
	b.coming[node]++
	return true
}

// EndRegistration ends a registration. If it succeeded the node has a full lease from now on.
func (b *Ledger) EndRegistration(node string, ok bool, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ok {
		b.seen[node] = now
	}
	if b.coming[node]--; b.coming[node] == 0 {
		delete(b.coming, node)
	}
}

// Bar keeps a node from registering until Unbar. It returns false if the node is registering or barred.
func (b *Ledger) Bar(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.coming[node] != 0 {
		return false
	}
	b.coming[node] = barred
	return true
}

// Unbar lets a node register again.
func (b *Ledger) Unbar(node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.coming, node)
}

// Restart forgets everything and counts every node as seen now.
func (b *Ledger) Restart(nodes []string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seen = make(map[string]time.Time, len(nodes))
	for _, n := range nodes {
		b.seen[n] = now
	}
}

// Renew notes that node was heard of at now, unless a later time is known.
func (b *Ledger) Renew(node string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.After(b.seen[node]) {
		b.seen[node] = now
	}
}

// LastSeen returns when node was last heard of, and whether it was at all.
func (b *Ledger) LastSeen(node string) (time.Time, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t, ok := b.seen[node]
	return t, ok
}

// Lost returns the nodes among up that were not heard of for longer than a lease.
func (b *Ledger) Lost(up []string, length time.Duration, now time.Time) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []string
	for _, n := range up {
		if b.coming[n] > 0 {
			continue // the node is up already, but seen still has the time of its previous process
		}
		t, ok := b.seen[n]
		if !ok {
			b.seen[n] = now // a node that is new to the ledger starts with a full lease
			continue
		}
		if now.Sub(t) > length {
			out = append(out, n)
		}
	}
	return out
}
