package datagram

import (
	"bytes"
	"container/list"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/pion/dtls/v3"

	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// stageTimeouts is how many handshake timeouts a device has to return its cookie, and again to finish the
	// handshake. With the timer of RFC 7925 it retransmits after 9 s and 27 s, which both fit into the default.
	stageTimeouts = 3
	// unusedLife is how long an association lives if no client connects over it.
	unusedLife = time.Minute
	// releasedLife is how long it lives after its last client has disconnected.
	releasedLife = time.Hour

	// queueRecords and queueBytes bound the records that wait for pion/dtls. A certificate chain in small
	// fragments has to fit.
	queueRecords = 64
	queueBytes   = 32 << 10
	// helloBudget bounds what an unverified address may send, since pion/dtls buffers fragments of up to 2 MB.
	// Later the bound is ClientConfig.PreConnectMax. Each record costs at least recordCost.
	helloBudget = 16 << 10
	recordCost  = 256
)

// stage is how far an association has come.
type stage uint8

const (
	stageHello       stage = iota // the address is not verified
	stageHandshake                // the cookie has come back
	stageEstablished              // the peer's Finished is verified, but ours may be lost
	stageConfirmed                // the peer has sent application data
)

// packet is a queued record.
type packet struct {
	data []byte
	from path
}

// association is one DTLS association, from its first ClientHello on. It implements Link.
type association struct {
	table    *table
	number   uint64
	origin   path // where the handshake comes from
	random   [32]byte
	began    time.Time
	finished chan struct{} // closed when nothing is left of it
	proof    proof         // written by the handshake, constant afterwards
	failure  *time.Timer   // like proof: see guesses.admit

	// Guarded by table.mu:
	cid        connectionID
	hasCID     bool
	charged    bool // it counts in lobby.unverified
	lobbyQueue *list.List
	lobbyAt    *list.Element
	idleAt     *list.Element

	// connMu lets one goroutine at a time write to conn, park it or resume it. Once the association is
	// established and until it ends, exactly one of conn and parked is set.
	connMu sync.Mutex
	conn   *dtls.Conn
	parked *dtls.State

	mu       sync.Mutex // guards the rest, and the pipes
	stage    stage
	cause    error // why it has ended; nil while it lives
	running  bool  // it has a goroutine, or has ended
	wanted   bool  // that goroutine has new work
	path     path
	pipe     *pipe // of conn
	queue    []packet
	queued   int // bytes
	budget   int // bytes that the handshake may still receive
	credit   int // bytes that may go to an unverified address
	cookie   []byte
	overhead int
	finishes int    // encrypted records that came before our Finished
	plainSeq uint32 // the number of plaintext records that were queued
	nextSeq  uint64 // above the sequence number of every encrypted record that was sent
	ticket   *transport.Ticket
	used     bool // Hold or Keep was called
	holds    int
	until    time.Time
	timer    *time.Timer
}

var _ Link = (*association)(nil)

// newAssociation returns an association whose goroutine the caller must start.
func newAssociation(t *table, number uint64, from path, random [32]byte) *association {
	a := &association{
		table: t, number: number, origin: from, path: from, random: random, began: time.Now(),
		finished: make(chan struct{}), running: true, budget: helloBudget,
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pipe = newPipe(a)
	a.expireInLocked(stageTimeouts * t.base.Config().HandshakeTimeout)
	return a
}

// push queues a record, or returns why it is dropped.
func (a *association) push(r record, from path) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	// Anybody can forge plaintext. After the handshake, it is only good for learning that our Finished was lost.
	repeatsFlight := a.stage == stageEstablished && r.kind != typeAlert
	switch {
	case a.cause != nil:
		return dropUnknown
	case r.epoch == 0 && a.stage >= stageEstablished && !repeatsFlight:
		return dropRecord
	case len(a.queue) == queueRecords || a.queued+len(r.raw) > queueBytes:
		return dropQueue
	}
	if r.epoch == 0 || a.stage < stageEstablished {
		cost := max(len(r.raw), recordCost)
		if cost > a.budget {
			return dropHandshakeSize
		}
		a.budget -= cost
	}
	if r.epoch > 0 && a.overhead == 0 && a.table.base.Config().PSK != transport.PSKOff {
		if a.finishes++; a.finishes > maxFinished {
			return dropHandshakeSize
		}
	}
	if a.stage == stageHello {
		a.credit += len(r.raw)
	}
	data := bytes.Clone(r.raw)
	if r.epoch == 0 {
		// Some modems repeat a flight with its old record numbers, which pion/dtls would ignore as a replay.
		renumber(data, a.plainSeq)
		a.plainSeq++
	}
	a.queue = append(a.queue, packet{data, from})
	a.queued += len(r.raw)
	a.wakeLocked()
	return ""
}

// wakeLocked makes sure that a goroutine looks at the queue, the connection and the cause.
func (a *association) wakeLocked() {
	a.wanted = true
	if a.pipe != nil {
		a.pipe.signal()
	}
	if !a.running {
		a.running = true
		a.table.wg.Go(a.serve)
	}
}

// end makes the association end soon. It takes no lock but a.mu.
func (a *association) end(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.endLocked(cause)
}

func (a *association) endLocked(cause error) {
	if a.cause == nil {
		a.cause = cause
		a.timer.Stop()
		a.wakeLocked()
	}
}

func (a *association) evict() { a.end(errEvicted) }

func (a *association) expireInLocked(d time.Duration) {
	a.until = time.Now().Add(d)
	switch {
	case a.timer == nil:
		a.timer = time.AfterFunc(d, a.expire)
	case a.cause == nil:
		a.timer.Reset(d)
	}
}

func (a *association) expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.holds == 0 && !time.Now().Before(a.until) { // otherwise the timer is set again, now or at Release
		a.endLocked(errExpired)
	}
}

// Hold implements Link.
func (a *association) Hold() {
	a.use(1, 0)
	a.table.leaveIdle(a)
}

// Release implements Link.
func (a *association) Release() {
	a.use(-1, releasedLife)
	a.table.retire(a)
}

// Keep implements Link.
func (a *association) Keep(d time.Duration) {
	a.use(0, d)
	a.table.retire(a)
}

func (a *association) use(holds int, keep time.Duration) {
	a.mu.Lock()
	first, ticket := !a.used, a.ticket
	a.used, a.holds = true, max(0, a.holds+holds)
	a.expireInLocked(max(keep, time.Until(a.until)))
	a.mu.Unlock()
	if first {
		ticket.Established()
	}
}

// Send implements Link.
func (a *association) Send(datagram []byte) error {
	if len(datagram) > maxPlaintext {
		a.table.base.Drop(dropOversized)
		return fmt.Errorf("send over DTLS: %d bytes do not fit into a record", len(datagram))
	}
	if err := a.table.checkKey(&a.proof); err != nil {
		a.revoke(err)
		return ErrClosed
	}
	a.connMu.Lock()
	defer a.connMu.Unlock()
	if a.ended() != nil || !a.resumeLocked() {
		return ErrClosed
	}
	a.mu.Lock()
	a.pipe.parkAt = time.Now().Add(parkAfter)
	a.wakeLocked() // a resumed connection needs its reader
	a.mu.Unlock()
	if _, err := a.conn.Write(datagram); err != nil {
		return fmt.Errorf("send over DTLS: %w", err)
	}
	return nil
}

func (a *association) ended() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cause
}

func (a *association) currentPath() path {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.path
}

// Overhead implements Link.
func (a *association) Overhead() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.overhead
}

func (a *association) Close()                 { a.end(ErrClosed) }
func (a *association) Key() Key               { return Key{Association: a.number} }
func (a *association) Remote() netip.AddrPort { return a.currentPath().remote }
func (a *association) Local() netip.AddrPort  { return a.table.socket.dialed(a.currentPath()) }
func (a *association) Transport() string      { return TransportDTLS }
func (a *association) Identity() Identity     { return a.proof.Identity }
