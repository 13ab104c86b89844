package transport

import (
	"crypto/x509"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
)

// AdmissionConfig configures an [Admission]. The zero value has the defaults.
type AdmissionConfig struct {
	// MaxConnections bounds the connections, in their handshake or after it.
	// More are closed at once. 0: no limit.
	MaxConnections int
	// PendingMax bounds the connections in their handshake. Default 1000.
	PendingMax int
	// ConnectRate is how many connections are accepted per second; more wait in
	// the accept queue of the kernel. 0: no limit.
	ConnectRate float64
	// ConnectBurst is how many may come at once after a pause. Default: those
	// of one second.
	ConnectBurst int
	// Overload paces TLS handshakes, and decides whether connections that have waited long in the accept queue
	// are closed. It may be nil.
	Overload *admission.Controller
}

// How long a client may have kept the node waiting before its place in the
// handshake may go to another one, when all places are taken. What a client
// sends first comes right behind its last packet of the TCP handshake; what
// follows takes a round trip or two, and the patience of small devices.
const (
	evictSilent = 100 * time.Millisecond // has sent nothing
	evictPlain  = 250 * time.Millisecond // has sent something of a CONNECT, which comes in one piece
	evictSlow   = time.Second            // has sent something that takes round trips: PROXY header, TLS, upgrade
)

// Admission decides how many clients are let in, and how fast. The client
// ports of a node share one.
//
// While all pending places are taken, the client that has kept the node waiting
// longest gives its place to the next one: connections that say nothing cannot
// keep others out.
type Admission struct {
	cfg      AdmissionConfig
	interval time.Duration // between two accepts; 0: no limit
	burst    time.Duration
	start    time.Time

	mu      sync.Mutex
	total   int
	sockets int           // how many of total have a file descriptor
	fds     int           // the bound of sockets; 0: none
	pending []occupant    // the place of each is its index plus one
	unsure  int           // how many of pending are peers whose source address may be forged
	next    time.Time     // when the next accept is due, without the burst
	freed   chan struct{} // closed when a place is given back; nil while nobody waits
}

// occupant holds a pending place: a TCP connection, or the ticket of a UDP peer.
type occupant interface {
	// place points to the index in Admission.pending plus one, or to 0. The admission's lock guards it.
	place() *int
	// overdue returns by how much the client has exceeded the time for which it may keep the node waiting.
	// It is negative while there is time left. waiting is false when it is the node's turn.
	overdue(now int64) (over time.Duration, waiting bool)
	// evict closes the connection and gives its places back.
	evict()
}

// NewAdmission returns an admission without connections.
func NewAdmission(cfg AdmissionConfig) *Admission {
	cfg.PendingMax = orDefault(cfg.PendingMax, 1000)
	a := &Admission{cfg: cfg, start: time.Now()}
	if cfg.ConnectRate > 0 {
		a.interval = max(1, time.Duration(float64(time.Second)/cfg.ConnectRate))
		cfg.ConnectBurst = orDefault(cfg.ConnectBurst, max(1, int(math.Ceil(cfg.ConnectRate))))
		a.burst = a.interval * time.Duration(cfg.ConnectBurst-1)
	}
	return a
}

// SetMaxSockets bounds the TCP connections alone, because each needs a file descriptor. 0 means no bound.
// Connections above the new bound stay open.
func (a *Admission) SetMaxSockets(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fds = n
}

// socketFitsLocked reports whether both bounds allow one more TCP connection.
func (a *Admission) socketFitsLocked() bool {
	return (a.cfg.MaxConnections <= 0 || a.total < a.cfg.MaxConnections) && (a.fds <= 0 || a.sockets < a.fds)
}

// clock is the time as tracked connections note it: monotonic, never 0.
func (a *Admission) clock() int64 { return int64(time.Since(a.start)) + 1 }

// pace reserves the next accept and returns how long to wait for it.
func (a *Admission) pace() time.Duration {
	if a.interval == 0 {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.paceLocked(time.Now())
}

func (a *Admission) paceLocked(now time.Time) time.Duration {
	if earliest := now.Add(-a.burst); a.next.Before(earliest) {
		a.next = earliest
	}
	wait := a.next.Sub(now)
	a.next = a.next.Add(a.interval)
	return wait
}

// Throttling reports whether the burst is used up, so that connections wait for ConnectRate.
func (a *Admission) Throttling() bool {
	if a.interval == 0 {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.next.After(time.Now())
}

// enter counts a connection. At the limit it makes room by closing a client
// that keeps the node waiting, and is false if there is none.
func (a *Admission) enter() bool {
	for {
		a.mu.Lock()
		if a.socketFitsLocked() {
			a.total++
			a.sockets++
			a.mu.Unlock()
			return true
		}
		v, _ := a.victimLocked(false)
		a.mu.Unlock()
		if v == nil {
			return false
		}
		v.evict()
	}
}

// exit undoes enter.
func (a *Admission) exit() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.total--
	a.sockets--
}

// exitPeer stops counting a UDP peer.
func (a *Admission) exitPeer() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.total--
}

// acquire waits for a pending place. It is false when done is closed first.
func (a *Admission) acquire(t *tracked, done <-chan struct{}) bool {
	for {
		a.mu.Lock()
		if len(a.pending) < a.cfg.PendingMax {
			a.pending = append(a.pending, t)
			t.slot = len(a.pending)
			a.mu.Unlock()
			return true
		}
		v, again := a.victimLocked(false)
		if a.freed == nil {
			a.freed = make(chan struct{})
		}
		freed := a.freed
		a.mu.Unlock()
		if v != nil {
			v.evict() // gives its place back
			continue
		}
		timer := time.NewTimer(again)
		select {
		case <-freed:
		case <-timer.C:
		case <-done:
			timer.Stop()
			return false
		}
		timer.Stop()
	}
}

// leave gives the pending place back. False means that o held none.
func (a *Admission) leave(o occupant) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	slot := *o.place()
	if slot == 0 {
		return false
	}
	last := len(a.pending) - 1
	moved := a.pending[last]
	a.pending[slot-1], *moved.place() = moved, slot
	a.pending[last] = nil
	a.pending = a.pending[:last]
	*o.place() = 0
	if a.freed != nil {
		close(a.freed)
		a.freed = nil
	}
	return true
}

// victimLocked returns the client that has kept the node waiting longest beyond what it may, or nil and when
// to look again. With unverifiedOnly it considers only peers whose source address may be forged.
func (a *Admission) victimLocked(unverifiedOnly bool) (victim occupant, again time.Duration) {
	now := a.clock()
	worst := time.Duration(-1)
	again = evictSilent
	for _, o := range a.pending {
		if t, ok := o.(*Ticket); unverifiedOnly && (!ok || !t.unverified) {
			continue
		}
		switch over, waiting := o.overdue(now); {
		case !waiting: // it is the node's turn
		case over < 0:
			again = min(again, -over)
		case over > worst:
			worst, victim = over, o
		}
	}
	return victim, again
}

// tryAdmit counts a UDP peer and gives it a pending place. It never waits, because a UDP socket has no accept
// queue. It returns "", or the reason for the refusal.
//
// Anybody can forge a source address. So unverified peers get at most half of the pending places, and evict
// only each other.
func (a *Admission) tryAdmit(t *Ticket) (refusal string) {
	for {
		now := time.Now()
		a.mu.Lock()
		switch {
		case a.interval > 0 && a.next.After(now):
			a.mu.Unlock()
			return reasonRate
		case a.cfg.MaxConnections > 0 && a.total >= a.cfg.MaxConnections:
			refusal = reasonTooMany
		case len(a.pending) >= a.cfg.PendingMax, t.unverified && a.unsure >= a.half():
			refusal = reasonPending
		default:
			a.seatLocked(t, now)
			a.mu.Unlock()
			return ""
		}
		v, _ := a.victimLocked(t.unverified)
		a.mu.Unlock()
		if v == nil {
			return refusal
		}
		v.evict()
	}
}

func (a *Admission) seatLocked(t *Ticket, now time.Time) {
	if a.interval > 0 {
		a.paceLocked(now)
	}
	a.total++
	a.pending = append(a.pending, t)
	t.slot = len(a.pending)
	if t.unverified {
		a.unsure++
	}
}

// verify stops counting a ticket as unverified.
func (a *Admission) verify(t *Ticket) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.unverified {
		t.unverified = false
		a.unsure--
	}
}

// half is half of the pending places, and at least one.
func (a *Admission) half() int { return max(1, a.cfg.PendingMax/2) }

// full reports whether the next connection needs the place of another one.
func (a *Admission) full() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.pending) >= a.cfg.PendingMax || !a.socketFitsLocked()
}

// pendingLen returns how many places are taken.
func (a *Admission) pendingLen() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.pending)
}

// Ticket is the admission of one peer of a [PacketPort]. It counts as a connection until Release, and as a
// pending one until Established. Its methods are safe for concurrent use, and do nothing on a nil Ticket.
type Ticket struct {
	port    *PacketPort
	onEvict func()
	since   atomic.Int64 // Admission.clock when the node began to wait for the peer; 0: it does not wait
	waited  atomic.Int64 // ns in waits that have ended
	ended   atomic.Bool
	release sync.Once

	// Guarded by Admission.mu.
	slot       int
	unverified bool
}

func (t *Ticket) place() *int { return &t.slot }

func (t *Ticket) overdue(now int64) (time.Duration, bool) {
	since := t.since.Load()
	return time.Duration(t.waited.Load()+now-since) - evictSlow, since != 0
}

func (t *Ticket) evict() {
	if t.end() {
		t.port.metrics.reject(reasonEvicted)
		t.onEvict()
	}
}

// kill ends a peer whose certificate was revoked.
func (t *Ticket) kill() {
	if t.end() {
		t.onEvict()
	}
}

// end gives the places back. It returns true to the first caller.
func (t *Ticket) end() bool {
	first := !t.ended.Swap(true)
	t.release.Do(func() {
		t.Established()
		t.port.cfg.Admission.exitPeer()
		if certs := t.port.certs; certs != nil {
			certs.holders.Delete(t)
		}
	})
	return first
}

// Verified says that the peer has proved that it receives datagrams at its source address.
func (t *Ticket) Verified() {
	if t != nil {
		t.port.cfg.Admission.verify(t)
	}
}

// Waiting says whether the node waits for the peer, as it does from Admit to Accepted. A pending peer that has
// kept the node waiting for a second in all may be evicted.
func (t *Ticket) Waiting(waiting bool) {
	if t == nil {
		return
	}
	now := t.port.cfg.Admission.clock()
	if waiting {
		t.since.CompareAndSwap(0, now)
	} else if since := t.since.Swap(0); since != 0 {
		t.waited.Add(now - since)
	}
}

// Accepted counts a peer that has completed the handshake of its transport.
func (t *Ticket) Accepted(transport string) {
	if t != nil {
		t.Waiting(false)
		t.port.metrics.accept(transport)
	}
}

// Hold notes the verified chains of the peer's certificate, so that a reload that revokes it or removes its CA ends
// the peer. It returns an error if the current files do that.
func (t *Ticket) Hold(chains [][]*x509.Certificate) error {
	if t == nil || len(chains) == 0 || t.port.certs == nil {
		return nil
	}
	certs := t.port.certs
	certs.holders.Store(t, chains)
	if t.ended.Load() {
		certs.holders.Delete(t)
	}
	return certs.current().distrusts(chains)
}

// Established says that the client's CONNECT was accepted, and frees the pending place.
func (t *Ticket) Established() {
	if t == nil {
		return
	}
	t.Verified()
	if t.port.cfg.Admission.leave(t) {
		t.port.metrics.pending.Dec()
	}
}

// Release says that the peer is gone. It may be called several times.
func (t *Ticket) Release() {
	if t != nil {
		t.end()
	}
}
