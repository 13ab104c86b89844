package datagram

import (
	"container/list"
	"crypto/rand"
	"maps"
	"slices"
	"sync"

	"github.com/pion/logging"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// maxIdle bounds the associations that have no connected client, and therefore do not count as connections.
// Beyond it, the one that has been idle longest ends, and its device handshakes again.
const maxIdle = 100_000

// limits are the bounds of a table. Tests lower them.
type limits struct {
	hellos int // see maxHellos
	idle   int // see maxIdle
}

// table finds the association of each record. An address can have three at once: one that waits for its
// cookie, one in the rest of its handshake, and an established one. Each replaces its predecessor only when it
// has come as far, so a forged ClientHello ends nothing, and a device that has rebooted is served at once.
type table struct {
	base    *transport.PacketPort
	socket  *socket
	handler Handler
	keys    KeyFunc
	guesses *guesses
	limits  limits
	logs    logging.LoggerFactory
	wg      sync.WaitGroup // the goroutines of the associations

	mu          sync.Mutex // guards the rest, and the fields of associations that say so
	closed      bool
	count       uint64 // of all associations so far
	all         map[*association]struct{}
	hellos      map[path]*association
	handshakes  map[path]*association
	established map[path]*association
	byCID       map[connectionID]*association
	lobby       lobby
	idle        list.List // of *association, the oldest first
}

func newTable(p *Port, keys KeyFunc, bounds limits) *table {
	t := &table{
		base: p.base, socket: p.socket, handler: p.handler, keys: keys, limits: bounds, logs: newSilence(), guesses: newGuesses(),
		all: map[*association]struct{}{}, byCID: map[connectionID]*association{},
		hellos: map[path]*association{}, handshakes: map[path]*association{}, established: map[path]*association{},
	}
	t.lobby.secret = []byte(rand.Text())
	return t
}

// receive distributes the records of a datagram. It counts the datagram once if it drops any of them.
func (t *table) receive(datagram []byte, from path) {
	dropped := ""
	for len(datagram) > 0 {
		r, rest, ok := nextRecord(datagram)
		reason := ""
		switch datagram = rest; {
		case !ok:
			reason = dropMalformed
		case len(r.raw) > maxRecord:
			reason = dropOversized
		case r.isHello():
			if reason = t.routeHello(r, from); reason != "" {
				datagram = nil // one datagram gets at most one answer without state
			}
		default:
			reason = t.route(r, from)
		}
		if dropped == "" {
			dropped = reason
		}
	}
	if dropped != "" {
		t.base.Drop(dropped)
	}
}

// route queues a record that is not a ClientHello, or returns why it is dropped.
func (t *table) route(r record, from path) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.kind == typeConnectionID {
		if a := t.byCID[r.cid]; a != nil {
			return a.push(r, from)
		}
		return dropUnknown
	}
	// Only the keys tell whether an encrypted record belongs to the old association or to the new handshake.
	reason, next := dropUnknown, t.handshakes[from]
	if next != nil {
		reason = next.push(r, from)
	}
	if a := t.established[from]; a != nil && (r.epoch == 0 && next == nil || r.epoch == 1 && !a.hasCID) {
		if second := a.push(r, from); reason != "" {
			reason = second
		}
	}
	return reason
}

// newConnectionID gives an association an unused connection ID.
func (t *table) newConnectionID(a *association) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	for !a.hasCID {
		_, _ = rand.Read(a.cid[:]) // it never fails
		a.hasCID = t.byCID[a.cid] == nil
	}
	t.byCID[a.cid] = a
	return slices.Clone(a.cid[:])
}

// establish lets a finished handshake take the place of the association at its address. An association with a
// connection ID survives unless it has the same user: a NAT gateway may have given the port of a sleeping
// device to another one.
func (t *table) establish(a *association) {
	t.mu.Lock()
	defer t.mu.Unlock()
	unlist(t.handshakes, a)
	if old := t.established[a.origin]; old != nil && (!old.hasCID || t.sameUser(&old.proof, &a.proof)) {
		old.end(errReplaced)
	}
	t.established[a.origin] = a
}

// moved notes that an association has left the address of its handshake. Only its connection ID finds it now.
func (t *table) moved(a *association) {
	t.mu.Lock()
	defer t.mu.Unlock()
	unlist(t.established, a)
}

// retire stops counting an association as a connection, if it is parked and has no connected client.
func (t *table) retire(a *association) {
	var ticket *transport.Ticket
	t.mu.Lock()
	a.mu.Lock()
	if !a.running && a.used && a.holds == 0 && a.idleAt == nil {
		ticket, a.ticket = a.ticket, nil
		a.idleAt = t.idle.PushBack(a)
	}
	a.mu.Unlock()
	if t.idle.Len() > t.limits.idle {
		oldest := t.idle.Front().Value.(*association)
		t.leaveIdleLocked(oldest)
		oldest.end(errEvicted)
	}
	t.mu.Unlock()
	ticket.Release()
}

func (t *table) leaveIdle(a *association) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaveIdleLocked(a)
}

func (t *table) leaveIdleLocked(a *association) {
	if a.idleAt != nil {
		t.idle.Remove(a.idleAt)
		a.idleAt = nil
	}
}

// remove forgets an association that has ended.
func (t *table) remove(a *association) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, a)
	unlist(t.hellos, a)
	unlist(t.handshakes, a)
	unlist(t.established, a)
	if a.hasCID {
		delete(t.byCID, a.cid)
	}
	t.lobby.discharge(a)
	t.leaveIdleLocked(a)
}

func unlist(byPath map[path]*association, a *association) {
	if byPath[a.origin] == a {
		delete(byPath, a.origin)
	}
}

// close ends every association and waits for them.
func (t *table) close() {
	t.mu.Lock()
	t.closed = true
	all := slices.Collect(maps.Keys(t.all))
	t.mu.Unlock()
	// Each needs a goroutine to end, and a parked one also a dtls.Conn, so they end in batches.
	for batch := range slices.Chunk(all, 1024) {
		t.mu.Lock()
		for _, a := range batch {
			if a.idleAt != nil {
				a.end(errDiscarded) // a sleeping device would not hear the alert
			} else {
				a.end(ErrClosed)
			}
		}
		t.mu.Unlock()
		for _, a := range batch {
			<-a.finished
		}
	}
	t.wg.Wait()
}
