package datagram

import (
	"errors"
	"io"
	"time"

	"github.com/pion/dtls/v3"
	"go.uber.org/zap"
)

// moveWait bounds the wait for pion/dtls to adopt a new address. It is only reached if a later record of a burst
// is the one from the new address, and waits for this goroutine in turn.
const moveWait = 250 * time.Millisecond

// serve is the goroutine of an established association. It returns when the association is parked or has ended.
func (a *association) serve() {
	for a.ended() == nil {
		a.connMu.Lock()
		resumed, conn := a.resumeLocked(), a.conn
		a.connMu.Unlock()
		if !resumed {
			break
		}
		a.read(conn)
		a.park()
		a.mu.Lock()
		again := a.wanted || a.cause != nil
		a.running = again
		a.mu.Unlock()
		if !again {
			a.table.retire(a)
			return
		}
	}
	a.finish()
	a.table.handler.Closed(a)
	close(a.finished)
}

// read passes datagrams to the handler until conn stops reading.
func (a *association) read(conn *dtls.Conn) {
	buf := make([]byte, maxRecord)
	for {
		n, err := conn.Read(buf)
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil { // a warning, or an authentic record that makes no sense
			continue
		}
		a.follow(conn)
		if a.mayDeliver() && n > 0 {
			a.table.handler.Receive(a, buf[:n])
		}
	}
}

// follow notes an authentic datagram, and the address that it came from. pion/dtls returns the data before it
// adopts the address, so a quick reply would go to the old one.
func (a *association) follow(conn *dtls.Conn) {
	a.mu.Lock()
	p, moving := a.pipe, a.pipe.moving
	p.parkAt, p.fruitless = time.Now().Add(parkAfter), max(0, p.fruitless-1)
	if a.stage != stageConfirmed {
		a.stage = stageConfirmed
		p.signal()
	}
	a.mu.Unlock()
	if moving != nil {
		timer := time.NewTimer(moveWait)
		select {
		case <-moving:
		case <-timer.C:
		}
		timer.Stop()
	}
	now := conn.RemoteAddr().(path)
	a.mu.Lock()
	moved := now != a.path
	a.path = now
	a.mu.Unlock()
	if moved {
		a.table.moved(a)
	}
}

// mayDeliver applies to a datagram what a new connection would have to pass, since it may be a CONNECT.
func (a *association) mayDeliver() bool {
	t := a.table
	a.mu.Lock()
	ended, admitted, connected, from := a.cause != nil, a.ticket != nil, a.holds > 0, a.path
	a.mu.Unlock()
	if ended {
		t.base.Drop(dropUnknown)
		return false
	}
	err := t.checkKey(&a.proof)
	if err == nil && !connected { // the ticket of a connected client hears of a revocation
		err = t.checkCertificate(&a.proof)
	}
	if err != nil {
		a.revoke(err)
		return false
	}
	if admitted {
		return true
	}
	ticket, err := t.base.Admit(from.udpAddr(), true, a.evict)
	if err != nil {
		t.base.Drop(dropAdmission)
		return false
	}
	ticket.Established()
	t.leaveIdle(a)
	a.mu.Lock()
	a.ticket = ticket
	a.mu.Unlock()
	if err := ticket.Hold(a.proof.Chains); err != nil {
		a.revoke(err)
		return false
	}
	return true
}

// revoke drops a datagram and ends the association, because its key or certificate is no longer good.
func (a *association) revoke(cause error) {
	a.table.base.Drop(dropRevoked)
	if a.ended() == nil {
		a.table.base.Logger().Info("closing a DTLS association whose credentials are no longer valid",
			zap.Stringer("peer", a.Remote()), zap.String("user", a.proof.name()), zap.Error(cause))
	}
	a.end(cause)
}

// park exchanges the connection for its state, after its reader has stopped. If that was not in order to park,
// the association ends.
//
// dtls.ResumeWithOptions is safe only if the old connection never sends again, and if the state is used once.
// The pipe is therefore muted before the state is taken, and resumeLocked consumes the state.
func (a *association) park() {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	a.mu.Lock()
	p := a.pipe
	if !p.parking {
		a.endLocked(io.EOF)
	}
	if a.cause != nil {
		a.mu.Unlock()
		return
	}
	fruitless := p.fruitless
	p.muted, a.pipe, a.wanted = true, nil, len(a.queue) > 0
	a.mu.Unlock()
	if state, ok := a.conn.ConnectionState(); ok {
		state.PeerCertificates = nil // the proof has them
		a.parked = &state
	} else {
		a.end(ErrClosed)
	}
	_ = a.conn.Close() // the pipe reports no errors
	a.conn = nil
	for range fruitless {
		a.table.base.Drop(dropRecord)
	}
}

// resumeLocked makes sure that there is a connection. It needs connMu.
func (a *association) resumeLocked() bool {
	if a.parked == nil {
		return a.conn != nil
	}
	state := a.parked
	a.parked = nil
	a.mu.Lock()
	p, to := newPipe(a), a.path
	a.pipe = p
	a.mu.Unlock()
	conn, err := dtls.ResumeWithOptions(state, p, to, dtls.WithLoggerFactory(a.table.logs))
	if err != nil {
		a.end(err)
		return false
	}
	// This starts the reader and exchanges nothing. Its only error is that the pipe has already ended, which
	// Read reports too.
	_ = conn.Handshake()
	a.conn = conn
	return true
}

// finish frees all that an association holds after it has ended. The peer gets a close_notify alert, unless
// it is not listening.
func (a *association) finish() {
	a.mu.Lock()
	notify := a.stage >= stageEstablished && !errors.Is(a.cause, errReplaced) && !errors.Is(a.cause, errDiscarded)
	a.mu.Unlock()
	a.connMu.Lock()
	if notify {
		a.resumeLocked()
	}
	if a.conn != nil {
		if !notify {
			a.pipe.mute()
		}
		_ = a.conn.Close() // the pipe reports no errors
	}
	a.conn, a.parked = nil, nil
	a.connMu.Unlock()
	a.table.remove(a)
	a.mu.Lock()
	ticket := a.ticket
	a.ticket, a.queue = nil, nil
	a.mu.Unlock()
	ticket.Release()
}
