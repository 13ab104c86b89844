//go:build amd64 || arm64

package socket

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// short bounds the bytes of one call. The garbage collector cannot stop the program while a call lasts.
const short = 64 << 10

// Conn is a TCP connection.
type Conn struct {
	*net.TCPConn
	raw         syscall.RawConn
	read, write transfer
	park        parking
	heard       bool // guarded by read.mu: bytes have come since the last Poller.Period ended
}

// transfer is the call that is under way in one direction. It is kept, so that a call allocates nothing.
type transfer struct {
	mu    sync.Mutex
	try   func(fd uintptr) (done bool)
	buf   []byte
	n     int
	errno syscall.Errno
}

// Of takes a connection over.
func Of(tcp *net.TCPConn) *Conn {
	c := &Conn{TCPConn: tcp}
	c.raw, _ = tcp.SyscallConn() // it fails only for a connection that package net has not made
	c.read.try, c.write.try = c.receive, c.write.send
	return c
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	t := &c.read
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf, t.n, t.errno = p[:min(len(p), short)], 0, 0
	err := c.raw.Read(t.try)
	for errors.Is(err, os.ErrDeadlineExceeded) && c.periodEnded(c.heard) {
		c.heard = false
		err = c.raw.Read(t.try)
	}
	c.heard = c.heard || t.n > 0
	if err := c.end(t, "read", err); err != nil || t.n > 0 {
		return t.n, err
	}
	return 0, io.EOF
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if len(p) == 0 || len(p) > short {
		return c.TCPConn.Write(p)
	}
	t := &c.write
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf, t.n, t.errno = p, 0, 0
	err := c.end(t, "write", c.raw.Write(t.try))
	return t.n, err
}

// TryWrite writes what a [Conn] takes of p without waiting, and returns how much that was. It ignores the
// write deadline, and leaves errors for Write to find. Other connections take nothing.
// No Write may be under way.
func TryWrite(conn net.Conn, p []byte) int {
	c, ok := conn.(*Conn)
	if !ok {
		return 0
	}
	t := &c.write
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf, t.n = p[:min(len(p), short)], 0
	_ = c.raw.Control(func(fd uintptr) { t.send(fd) })
	t.buf = nil
	return t.n
}

// end lets go of the caller's buffer, and returns the error that package net would return.
func (c *Conn) end(t *transfer, op string, err error) error {
	t.buf = nil
	switch {
	case err != nil:
		err = cmp.Or(errors.Unwrap(err), err)
	case t.errno == syscall.EAGAIN:
		return ErrQuiet
	case t.errno != 0:
		err = os.NewSyscallError(op, t.errno)
	default:
		return nil
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *Conn) receive(fd uintptr) bool {
	c.read.call(syscall.SYS_RECVFROM, fd, 0)
	return c.read.errno != syscall.EAGAIN || c.park.quiet.Load()
}

func (t *transfer) send(fd uintptr) bool {
	for t.errno = 0; t.n < len(t.buf) && t.errno == 0; {
		t.call(syscall.SYS_SENDTO, fd, syscall.MSG_NOSIGNAL)
	}
	return t.errno != syscall.EAGAIN
}

func (t *transfer) call(trap, fd, flags uintptr) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		n, t.errno = socketCall(trap, fd, t.buf[t.n:], flags)
	}
	if t.errno == 0 {
		t.n += int(n)
	}
}
