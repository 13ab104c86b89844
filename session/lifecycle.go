package session

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// connackState is the progress of a successful CONNACK.
type connackState byte

const (
	connackNone   connackState = iota
	connackHeld                // in the outbox, where it waits until the session is routable
	connackQueued              // the writer may take it
	connackSent
)

// finalWriter sends what remains when a connection closes.
type finalWriter interface{ closeLocked() }

// lifecycle is the state of a connection: its CONNACK, its closing and its goroutines. mu guards the fields that
// are not atomic.
type lifecycle struct {
	closing       atomic.Bool // cause is set
	leaving       atomic.Bool // deferred is set: nothing more is read
	yielded       atomic.Bool // Server.Yield has closed the connection; yieldsLocally is set before
	yieldsLocally bool
	connack       connackState
	broken        bool       // nothing more may be written
	linger        bool       // the client needs time to read the final packets
	changed       *sync.Cond // nil until a goroutine waits

	mu                     *sync.Mutex
	writer                 finalWriter
	ctx                    context.Context // ends at the close
	cancel                 context.CancelFunc
	lost                   atomic.Int64 // when a write failed, in ns of node.now, or 0
	listened               listenClock
	cause                  cause
	deferred               *cause // applies once the client has its acknowledgements
	deferTimer, grantTimer *time.Timer
	goroutines             int // other than the reader; it changes often, so it is apart from the flags
}

func (l *lifecycle) init(mu *sync.Mutex, w finalWriter) {
	l.mu, l.writer = mu, w
	l.ctx, l.cancel = context.WithCancel(context.Background())
}

func (l *lifecycle) isClosing() bool { return l.closing.Load() }

// isEnding reports whether the connection is closing, or only waits for acknowledgements before it does.
func (l *lifecycle) isEnding() bool { return l.isClosing() || l.leaving.Load() }

func (l *lifecycle) holdsConnackLocked() bool { return l.connack == connackHeld && !l.isClosing() }

// advanceLocked moves the CONNACK to a state if it is in the one before.
func (l *lifecycle) advanceLocked(to connackState) {
	if l.connack == to-1 {
		l.connack = to
	}
}

// close closes the connection. The first cause wins. It does not block: the writer sends what is left, and the
// reader tears the connection down.
func (l *lifecycle) close(why cause) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeLocked(why)
}

func (l *lifecycle) closeLocked(why cause) {
	if l.isClosing() {
		if (why.kind == closeClient || why.kind == closeSleep) && l.yielded.Load() {
			l.cause = why // the DISCONNECT precedes the takeover
		}
		return
	}
	l.cause = why
	l.closing.Store(true)
	l.expireGrantLocked(nil, nil)
	if l.deferTimer != nil {
		l.deferTimer.Stop()
	}
	// A held CONNACK is for a session that is lost again. A takeover discards the outbox, and DISCONNECT must not
	// be the first packet. v5:MQTT-3.14.0-1
	l.broken = l.broken || l.connack == connackHeld || why.kind == closeTakeover && l.connack != connackSent ||
		why.kind == closeNetwork && !why.halfClosed
	if l.connack != connackNone && (why.kind == closeDrain || why.kind == closeShutdown || why.kind == closeBackend) {
		l.lingerLocked() // for its acknowledgements
	}
	l.cancel()
	l.broadcastLocked()
	l.writer.closeLocked()
}

// closeCause returns why the connection closes.
func (l *lifecycle) closeCause() cause {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cause
}

// KeepAliveExpired implements keepalive.Owner.
func (l *lifecycle) KeepAliveExpired() {
	l.close(causeOf(closeKeepAlive, "no packet received within 1.5 times the keep-alive"))
}

func (l *lifecycle) lingerLocked() { l.linger = true }

// deferCloseLocked stops the reader, and closes the connection after timeout at the latest.
func (l *lifecycle) deferCloseLocked(why cause, timeout time.Duration) {
	l.deferred, l.deferTimer = &why, time.AfterFunc(timeout, func() { l.close(why) })
	l.leaving.Store(true)
}

// awaitEnd waits for a deferred close.
func (l *lifecycle) awaitEnd() {
	if l.leaving.Load() {
		<-l.ctx.Done()
	}
}

// writeFailedLocked closes the connection after a timeout. After another error the reader continues: the client
// may have sent a DISCONNECT, and then its will must not be published (I15).
func (l *lifecycle) writeFailedLocked(err error, now int64) (lost bool) {
	if l.broken = true; errors.Is(err, os.ErrDeadlineExceeded) {
		l.closeLocked(cause{kind: closeSlow, msg: "write timed out: the client is not reading", err: err})
		return false
	}
	l.lost.Store(max(now, 1))
	return true
}

// yieldLocked implements Server.Yield. busy means that the reader may have unread input.
func (l *lifecycle) yieldLocked(busy, local bool) (pending bool) {
	if busy && !l.isEnding() {
		l.yieldsLocally = local
		l.yielded.Store(true)
		l.closeLocked(causeOf(closeTakeover, "another connection took over the session"))
	}
	if l.deferred != nil && l.deferred.kind == closeSleep {
		l.closeLocked(*l.deferred) // the client no longer waits for the acknowledgements of its publishes
	}
	return l.yielded.Load() || l.cause.kind == closeClient || l.cause.kind == closeSleep
}

// expireGrantLocked ends the connection when g expires, instead of when an earlier grant does. g may be nil.
func (l *lifecycle) expireGrantLocked(g *Grant, by interface{ end(cause) }) {
	if l.grantTimer != nil {
		l.grantTimer.Stop()
	}
	if g != nil && !g.Until.IsZero() && !l.isClosing() {
		l.grantTimer = time.AfterFunc(time.Until(g.Until), func() { by.end(causeOfGrant("the login has expired")) })
	}
}

// waitLocked releases mu for as long as blocked returns true. It checks again after each broadcastLocked.
func (l *lifecycle) waitLocked(blocked func() bool) {
	for blocked() {
		if l.changed == nil {
			l.changed = sync.NewCond(l.mu)
		}
		l.changed.Wait()
	}
}

func (l *lifecycle) broadcastLocked() {
	if l.changed != nil {
		l.changed.Broadcast()
	}
}

// startLocked counts a goroutine that is about to start, and that defers exited.
func (l *lifecycle) startLocked() { l.goroutines++ }

func (l *lifecycle) exited() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.goroutines--; l.goroutines == 0 {
		l.broadcastLocked()
	}
}

// join waits for the goroutines of a closing connection.
func (l *lifecycle) join() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waitLocked(func() bool { return l.goroutines > 0 })
}

// sleep waits for d. It returns false if the connection closes first.
func (l *lifecycle) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-l.ctx.Done():
		return false
	}
}
