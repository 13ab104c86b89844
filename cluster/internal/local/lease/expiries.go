package lease

import (
	"sync"
	"time"
)

// driftPart is the part of a lease's length that the leader adds for clocks that run at different rates.
const driftPart = 10

// Expiries is a control leader's upper bound on when one kind of lease expires at each gateway. It also holds
// the length of new leases, so that a grant is recorded in the same step in which its length is chosen.
type Expiries struct {
	mu        sync.Mutex
	length    time.Duration
	inherited expiry // of a node that this leader has not heard from
	nodes     map[string]expiry
}

type expiry struct {
	at               time.Time
	drift            time.Duration
	incarnation, seq uint64 // of the newest request
}

func expiryAfter(now time.Time, d time.Duration) expiry {
	return expiry{at: now.Add(d), drift: d / driftPart}
}

// Renewal is a request for one kind of lease, as Expiries needs it.
type Renewal struct {
	Node             string
	Incarnation, Seq uint64
	// Wanted is false if the gateway only reports Left.
	Wanted bool
	// Left is what remains of the gateway's lease. It counts only with Known, which means that the gateway
	// sent the request after it had a grant from this leader. An older request may have been delayed, and the
	// gateway may have got a lease from the previous leader in the meantime.
	Left  time.Duration
	Known bool
}

// NewExpiries returns the record of a leader that takes over at now. Earlier leaders may have granted leases
// of up to bound until then. New leases have the given length.
func NewExpiries(length, bound time.Duration, now time.Time) *Expiries {
	return &Expiries{length: length, inherited: expiryAfter(now, bound), nodes: map[string]expiry{}}
}

// Length returns the length of new leases.
func (e *Expiries) Length() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.length
}

// SetLength changes the length of new leases.
func (e *Expiries) SetLength(length time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.length = length
}

// Grant records a renewal that arrived at now, and returns the length of the lease, or 0 if none is wanted.
// The expiry moves to an earlier time only if the gateway's newest request reports that.
func (e *Expiries) Grant(r Renewal, now time.Time) (granted time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.Wanted {
		granted = e.length
	}
	known := e.expiryLocked(r.Node)
	newest := r.Incarnation > known.incarnation || r.Incarnation == known.incarnation && r.Seq > known.seq
	if newest {
		known.incarnation, known.seq = r.Incarnation, r.Seq
	}
	if next := expiryAfter(now, max(granted, r.Left)); newest && r.Known || next.at.After(known.at) {
		known.at, known.drift = next.at, next.drift
	}
	e.nodes[r.Node] = known
	return granted
}

func (e *Expiries) expiryLocked(node string) expiry {
	if known, ok := e.nodes[node]; ok {
		return known
	}
	return e.inherited
}

// Expired reports whether a node's lease has certainly expired at now.
func (e *Expiries) Expired(node string, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.expiryLocked(node)
	return now.After(known.at.Add(known.drift))
}

// Settled reports whether no lease lasts longer than one that is granted now. up names the nodes that may
// hold a lease from an earlier leader.
func (e *Expiries) Settled(up []string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	limit := expiryAfter(time.Now(), e.length)
	outlasts := func(x expiry) bool { return x.at.Add(x.drift).After(limit.at.Add(limit.drift)) }
	for _, node := range up {
		if outlasts(e.expiryLocked(node)) {
			return false
		}
	}
	for _, known := range e.nodes { // includes nodes whose registration is not committed yet
		if outlasts(known) {
			return false
		}
	}
	return true
}
