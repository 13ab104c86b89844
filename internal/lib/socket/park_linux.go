//go:build amd64 || arm64

package socket

import (
	"cmp"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// parking decides whether the reader of a connection waits on its own goroutine or in a Poller.
//
// The reader of a busy connection waits in Read, under a deadline of ours that is renewed when it has passed.
// After a whole period without a byte the connection is quiet: Read does not wait any more. It is busy again
// once it is woken within a period. A connection whose owner has set a read deadline is never quiet.
type parking struct {
	quiet atomic.Bool

	mu       sync.Mutex
	closed   bool
	fd       int32     // its key in the poller; 0 while the kernel does not know it there
	poller   *Poller   // nil until Adopt
	deadline time.Time // the owner's
	resume   func()    // nil unless it is parked
	since    time.Time // when it was parked
}

// Adopt lets Read of a [Conn] return [ErrQuiet] from now on. It does nothing to other connections.
func (p *Poller) Adopt(conn net.Conn) {
	c, ok := conn.(*Conn)
	if !ok {
		return
	}
	c.park.mu.Lock()
	defer c.park.mu.Unlock()
	c.park.poller = p
	_ = c.busyLocked() // the next Read finds a closed connection
}

// Park follows [ErrQuiet]. It calls resume exactly once, on a new goroutine: when there is something to read,
// a read deadline is set, or the connection is closed. It may also call it for no reason.
func Park(conn net.Conn, resume func()) {
	c := conn.(*Conn)
	k := &c.park
	k.mu.Lock()
	defer k.mu.Unlock()
	k.resume, k.since = resume, time.Now()
	if k.closed || !k.quiet.Load() || k.poller.watch(c) != nil {
		_ = c.busyLocked() // without the poller it waits in Read, as any connection can
	}
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.park.mu.Lock()
	defer c.park.mu.Unlock()
	c.park.deadline = t
	return c.busyLocked()
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.park.mu.Lock()
	c.park.closed = true
	c.leavePollerLocked() // before another connection can get the descriptor
	c.park.mu.Unlock()
	return c.TCPConn.Close()
}

// busyLocked makes Read wait, until the owner's deadline or for one period.
func (c *Conn) busyLocked() error {
	k := &c.park
	defer c.leavePollerLocked()
	if k.poller != nil && k.deadline.IsZero() {
		return c.TCPConn.SetReadDeadline(time.Now().Add(k.poller.Period))
	}
	return c.TCPConn.SetReadDeadline(k.deadline)
}

func (c *Conn) leavePollerLocked() {
	c.park.quiet.Store(false)
	if c.park.fd != 0 {
		c.park.poller.forget(c)
	}
	c.park.resumeLocked()
}

func (k *parking) resumeLocked() {
	if k.resume != nil {
		go k.resume()
		k.resume = nil
	}
}

// periodEnded is asked after a Read has timed out. It reports false if that was the owner's deadline.
func (c *Conn) periodEnded(heard bool) bool {
	k := &c.park
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.poller == nil:
		return false
	case !k.deadline.IsZero():
		return time.Now().Before(k.deadline)
	case heard:
		_ = c.busyLocked()
	default:
		k.quiet.Store(true)
		_ = c.TCPConn.SetReadDeadline(time.Time{})
	}
	return true
}

// readable is called by the poller.
func (c *Conn) readable() {
	k := &c.park
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.since) < k.poller.Period {
		_ = c.busyLocked()
	}
	k.resumeLocked()
}
