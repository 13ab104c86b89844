package quicport

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// closeWait is how long a closed connection keeps retransmitting its last packets. CONNECTION_CLOSE stops that, and
// lets the peer discard what it has not read yet.
const closeWait = time.Second

// Conn is a client's QUIC connection as one stream of MQTT bytes. One goroutine may read while another writes.
type Conn struct {
	port       *Port
	ticket     *transport.Ticket
	peer       net.Addr // the source of the first datagram
	acceptedAt time.Time

	accepted    atomic.Bool // it has opened its control stream
	established atomic.Bool

	in     input
	routes routes
	// turn holds a token while a stream is adding a packet to in.
	turn chan struct{}

	// The reader's own:
	onMove func(net.Addr)
	seenAt net.Addr

	out writer // the writer's own

	mu      sync.Mutex
	qc      *quic.Conn // set once by serve; only abort can run before that
	aborted error
	closing bool
	linger  *time.Timer
}

var _ net.Conn = (*Conn)(nil)

// Read implements net.Conn. After a Read that timed out nothing is lost.
func (c *Conn) Read(p []byte) (int, error) {
	if !c.established.Load() {
		c.ticket.Waiting(true)
		defer c.ticket.Waiting(false)
	}
	n, err := c.in.read(p)
	if n > 0 && c.onMove != nil {
		c.reportMove()
	}
	return n, err
}

// OnMove sets a function that Read calls when the client's address has changed. Call it before the first Read.
func (c *Conn) OnMove(moved func(to net.Addr)) { c.onMove, c.seenAt = moved, c.peer }

func (c *Conn) reportMove() {
	now := c.qc.RemoteAddr()
	from, _ := transport.AddrPort(c.seenAt)
	if to, _ := transport.AddrPort(now); to != from {
		c.seenAt = now
		c.onMove(now)
	}
}

// AllowParking lets Read return socket.ErrQuiet instead of waiting, while there is no read deadline. Park must
// follow that error.
func (c *Conn) AllowParking() { c.in.allowParking() }

// Park calls resume on a new goroutine when the next Read is due.
func (c *Conn) Park(resume func()) { c.in.park(resume) }

// CloseWrite sends FIN on all streams, and leaves reading open.
func (c *Conn) CloseWrite() error {
	c.routes.closeAll()
	return nil
}

// Close sends FIN on all streams and returns. The connection ends when the client closes it, or after closeWait.
func (c *Conn) Close() error {
	c.in.close(net.ErrClosed)
	c.routes.setDeadline(time.Unix(1, 0)) // it ends a Write
	c.routes.closeAll()
	c.ticket.Waiting(true) // a refused client must not keep its pending place from others
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closing && c.qc.Context().Err() == nil {
		c.linger = time.AfterFunc(closeWait, func() { _ = c.qc.CloseWithError(codeNormal, "") })
	}
	c.closing = true
	return nil
}

// Reset closes the connection with an error code. It waits for that, so that a later Close cannot send a FIN first.
func (c *Conn) Reset() {
	c.abort(errReset)
	<-c.qc.Context().Done()
}

// evict ends the connection for the admission, or for a CRL.
func (c *Conn) evict() { c.abort(errEvicted) }

// abort closes the connection at once and tells the client why. It does not block.
func (c *Conn) abort(why error) {
	c.mu.Lock()
	if c.aborted == nil {
		c.aborted = why
	}
	qc, why := c.qc, c.aborted
	c.mu.Unlock()
	c.in.close(why)
	if qc != nil { // otherwise serve does it, or the handshake times out
		go func() { _ = qc.CloseWithError(codeAborted, why.Error()) }()
	}
}

// Established says that the client's CONNECT was accepted, which frees its pending place.
func (c *Conn) Established() {
	c.established.Store(true)
	c.ticket.Established()
}

// Transport returns "quic".
func (c *Conn) Transport() string { return Transport }

// Listener returns the name of the port that accepted the connection.
func (c *Conn) Listener() string { return c.port.base.Config().Name }

// TLS returns the result of the handshake.
func (c *Conn) TLS() *tls.ConnectionState {
	state := c.qc.ConnectionState().TLS
	return &state
}

// CommonName returns the common name of the client's verified certificate, or "".
func (c *Conn) CommonName() string {
	name, _ := c.port.base.Names(c.TLS().VerifiedChains)
	return name
}

// CertifiedName returns the user that the client's verified certificate names, or "".
func (c *Conn) CertifiedName() string {
	_, name := c.port.base.Names(c.TLS().VerifiedChains)
	return name
}

// AcceptedAt is when the handshake began.
func (c *Conn) AcceptedAt() time.Time { return c.acceptedAt }

// HandshakeDeadline is when the handshake, including CONNECT, must be complete.
func (c *Conn) HandshakeDeadline() time.Time {
	return c.acceptedAt.Add(c.port.base.Config().HandshakeTimeout)
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.qc.LocalAddr() }

// RemoteAddr implements net.Conn. It changes when the client migrates.
func (c *Conn) RemoteAddr() net.Addr { return c.qc.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.in.setDeadline(t)
	return nil
}

// SetWriteDeadline implements net.Conn. After a Write that timed out the connection cannot be written to any more:
// see ResumeWrites.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.routes.setDeadline(t)
	return nil
}
