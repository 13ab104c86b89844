//go:build !linux || !(amd64 || arm64)

package socket

import (
	"net"
	"time"
)

// Conn is a TCP connection.
type Conn = net.TCPConn

// Of returns c.
func Of(c *net.TCPConn) *Conn { return c }

// TryWrite writes nothing, so its caller uses Write.
func TryWrite(net.Conn, []byte) int { return 0 }

// Inherit does nothing: each accepted connection gets the keep-alive by itself.
func Inherit(*net.ListenConfig) {}

// HoldSilent does nothing: connections are accepted at once.
func HoldSilent(net.Listener, time.Duration) {}

// Poller does nothing: each reader waits on its own goroutine.
type Poller struct{ Period time.Duration }

// Adopt does nothing, so no Read returns [ErrQuiet].
func (*Poller) Adopt(net.Conn) {}

// Close does nothing.
func (*Poller) Close() {}

// Park resumes at once.
func Park(_ net.Conn, resume func()) { go resume() }
