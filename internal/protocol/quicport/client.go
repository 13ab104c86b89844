package quicport

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

// clientChunk is the most that a client reads from its stream at once.
const clientChunk = 4 << 10

// ClientConn is the control stream of a dialed connection.
type ClientConn struct {
	endpoint *quic.Transport
	qc       *quic.Conn
	stream   *quic.Stream

	// in keeps the server's last packets for a caller that reads them after the connection has ended.
	in      input
	buffers sync.Pool

	received chan struct{} // closed at the end of the stream or of the connection
	once     sync.Once
	done     chan struct{}
}

var _ net.Conn = (*ClientConn)(nil)

func (c *ClientConn) start() {
	c.in.init(&c.buffers)
	c.received = make(chan struct{})
	c.stream.SetReceiveFinalSizeCallback(func(int64) { c.in.controlFinished() })
	go func() {
		defer close(c.received)
		chunk := make([]byte, clientChunk)
		for {
			n, err := c.stream.Read(chunk)
			if c.in.add(chunk[:n], true); err != nil {
				c.in.end(streamError(err))
				return
			}
		}
	}()
}

// Read implements net.Conn.
func (c *ClientConn) Read(p []byte) (int, error) { return c.in.read(p) }

// Write implements net.Conn.
func (c *ClientConn) Write(p []byte) (int, error) {
	n, err := c.stream.Write(p)
	if err = streamError(err); errors.Is(err, io.EOF) {
		err = net.ErrClosed
	}
	return n, err
}

// CloseWrite sends FIN, and leaves reading open.
func (c *ClientConn) CloseWrite() error { return c.stream.Close() }

// Close sends FIN and returns. The connection ends when the server has closed its side, or after closeWait, and
// retransmits what was written until then. A process that is about to exit waits for Done.
func (c *ClientConn) Close() error {
	c.once.Do(func() {
		c.in.close(net.ErrClosed)
		_ = c.stream.SetWriteDeadline(time.Unix(1, 0)) // it ends a Write
		_ = c.stream.Close()
		select {
		case <-c.received:
			c.end()
		default:
			go c.linger()
		}
	})
	return nil
}

func (c *ClientConn) linger() {
	late := time.NewTimer(closeWait)
	defer late.Stop()
	select {
	case <-c.received:
	case <-late.C:
	}
	c.end()
}

// Done returns a channel that is closed when the connection and its socket are closed, after Close.
func (c *ClientConn) Done() <-chan struct{} { return c.done }

func (c *ClientConn) end() {
	if c.qc != nil {
		_ = c.qc.CloseWithError(codeNormal, "")
	}
	_ = c.endpoint.Close()
	_ = c.endpoint.Conn.Close()
	close(c.done)
}

// LocalAddr implements net.Conn.
func (c *ClientConn) LocalAddr() net.Addr { return c.qc.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *ClientConn) RemoteAddr() net.Addr { return c.qc.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *ClientConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *ClientConn) SetReadDeadline(t time.Time) error {
	c.in.setDeadline(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *ClientConn) SetWriteDeadline(t time.Time) error { return c.stream.SetWriteDeadline(t) }
