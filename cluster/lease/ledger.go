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
	// coming is how many processes of a node are being registered, or barred: its removal is being committed.
	coming map[string]int
}

// barred stands in coming for a node that nobody may register as.
const barred = -1

func NewLedger() *Ledger {
	return &Ledger{seen: map[string]time.Time{}, coming: map[string]int{}}
}

// BeginRegistration begins a registration. False: the node's removal is being committed, which would take a lease away that has just been given.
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

// Bar keeps a node from being registered until open. False: it is being registered now.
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
			continue // up already, and seen when its process before was
		}
		t, ok := b.seen[n]
		if !ok {
			b.seen[n] = now // came up since: starts with a full lease
			continue
		}
		if now.Sub(t) > length {
			out = append(out, n)
		}
	}
	return out
}
