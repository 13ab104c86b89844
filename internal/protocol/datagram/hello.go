package datagram

import (
	"container/list"
	"net/netip"
	"time"

	"github.com/pion/dtls/v3/pkg/protocol/alert"
)

const (
	// maxHellos bounds the handshakes of a port that wait for their cookie. pion/dtls keeps state for each,
	// although anybody can forge the address.
	maxHellos = 512
	// helloGrace is how long such a handshake keeps its place when all places are taken.
	helloGrace = 2 * time.Second
	// floodMemory is how long the port assumes a flood after it has evicted one.
	floodMemory = 10 * time.Second
	// maxPasses bounds the addresses that hold passes, and passesPerAddress the passes of each.
	maxPasses        = 1 << 14
	passesPerAddress = 64
)

// lobby holds the handshakes whose address is not verified yet. table.mu guards it.
//
// During a flood, a real device would rarely find a free place. The port then answers with a stateless cookie.
// pion/dtls cannot continue a handshake that it has not started, so a device that returns the cookie gets an
// alert, and a pass for its next handshake.
type lobby struct {
	secret     []byte    // for stateless cookies; it never changes
	strangers  list.List // of *association, the oldest first
	returning  list.List // those that came with a pass
	unverified int       // the members of both lists, and evicted ones whose goroutines have not ended yet
	passes     map[netip.Addr]int
	floodUntil time.Time
}

// routeHello handles a fragment of a ClientHello, or returns why it is dropped.
func (t *table) routeHello(r record, from path) string {
	h, ok := parseHello(r)
	if !ok {
		return dropMalformed
	}
	t.mu.Lock()
	waiting, verified := t.hellos[from], t.handshakes[from]
	t.mu.Unlock()
	switch {
	case waiting != nil && !h.start, waiting != nil && !h.second && h.random == waiting.random:
		return waiting.push(r, from)
	case waiting != nil && h.second && waiting.expects(h.cookie):
		if reason := t.verify(waiting); reason != "" {
			return reason
		}
		return waiting.push(r, from)
	case verified != nil && (!h.start || h.random == verified.random):
		return verified.push(r, from)
	case !h.start:
		return dropUnknown
	case t.base.Shut():
		return dropPaused
	case h.second:
		return t.answerStray(r, h, from)
	}
	return t.begin(r, h, from)
}

// begin starts a handshake if there is a place for it.
func (t *table) begin(r record, h hello, from path) string {
	now := time.Now()
	t.mu.Lock()
	if old := t.hellos[from]; old != nil {
		unlist(t.hellos, old)
		t.lobby.leave(old)
		old.end(errReplaced)
	}
	queue := t.lobby.place(from.remote.Addr(), t.limits.hellos, now)
	if queue == nil || t.closed {
		flood := now.Before(t.lobby.floodUntil)
		t.mu.Unlock()
		if flood {
			t.answer(r, from, helloVerifyRequest(t.lobby.cookie(h, from, now)))
		}
		return dropHandshakes
	}
	defer t.mu.Unlock()
	t.count++
	a := newAssociation(t, t.count, from, h.random)
	t.all[a], t.hellos[from] = struct{}{}, a
	t.lobby.unverified++
	a.lobbyQueue, a.lobbyAt, a.charged = queue, queue.PushBack(a), true
	t.wg.Go(a.accept)
	return a.push(r, from)
}

// verify admits a handshake whose cookie has come back. If the node is busy, the handshake stays in the lobby,
// and the device retransmits.
func (t *table) verify(a *association) string {
	ticket, err := t.base.Admit(a.origin.udpAddr(), true, a.evict)
	if err != nil {
		return dropAdmission
	}
	t.mu.Lock()
	alive := a.verified(ticket)
	if alive {
		unlist(t.hellos, a)
		t.lobby.discharge(a)
		if old := t.handshakes[a.origin]; old != nil {
			old.end(errReplaced)
		}
		t.handshakes[a.origin] = a
	}
	t.mu.Unlock()
	if !alive {
		ticket.Release()
		return dropUnknown
	}
	return ""
}

// answerStray handles a ClientHello with a cookie that no handshake expects. The cookie may be a stateless one,
// or its handshake may have expired or been evicted. The alert makes the device start again without waiting for a
// timeout. An address that has an association gets it only during a flood, and never for a duplicate.
func (t *table) answerStray(r record, h hello, from path) string {
	now := time.Now()
	valid := t.lobby.issued(h, from, now)
	t.mu.Lock()
	if valid {
		t.lobby.grantPass(from.remote.Addr())
	}
	flood, old := now.Before(t.lobby.floodUntil), t.established[from]
	unknown := t.hellos[from] == nil && t.handshakes[from] == nil && old == nil
	t.mu.Unlock()
	duplicate := old != nil && old.random == h.random
	if valid || unknown || flood && !duplicate {
		t.answer(r, from, &alert.Alert{Level: alert.Fatal, Description: alert.InternalError})
	}
	if valid {
		return dropHandshakes
	}
	return dropCookie
}

// place returns the queue for a new handshake, or nil if there is no room. It may evict another handshake.
func (l *lobby) place(ip netip.Addr, places int, now time.Time) *list.List {
	if l.unverified >= 2*places {
		return nil
	}
	queue, pass := &l.strangers, l.passes[ip] > 0
	if pass {
		queue = &l.returning
	}
	if l.strangers.Len()+l.returning.Len() >= places {
		oldest := l.strangers.Front()
		if oldest == nil {
			oldest = l.returning.Front()
		}
		victim := oldest.Value.(*association)
		if jumps := pass && victim.lobbyQueue == &l.strangers; !jumps && now.Sub(victim.began) < helloGrace {
			return nil
		}
		l.leave(victim)
		victim.end(errEvicted)
		l.floodUntil = now.Add(floodMemory)
	}
	if pass {
		if l.passes[ip]--; l.passes[ip] == 0 {
			delete(l.passes, ip)
		}
	}
	return queue
}

// leave frees the place of a handshake.
func (l *lobby) leave(a *association) {
	if a.lobbyQueue != nil {
		a.lobbyQueue.Remove(a.lobbyAt)
		a.lobbyQueue, a.lobbyAt = nil, nil
	}
}

// discharge is leave for a handshake that is verified, or whose memory is free.
func (l *lobby) discharge(a *association) {
	l.leave(a)
	if a.charged {
		a.charged = false
		l.unverified--
	}
}

func (l *lobby) grantPass(ip netip.Addr) {
	if l.passes == nil || len(l.passes) >= maxPasses {
		l.passes = map[netip.Addr]int{}
	}
	l.passes[ip] = min(l.passes[ip]+1, passesPerAddress)
}
