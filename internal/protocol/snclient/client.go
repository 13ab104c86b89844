package snclient

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// state is the client's view of itself (section 6.14). A client that is awake counts as asleep.
type state byte

const (
	disconnected state = iota
	active
	asleep
)

// Client is one MQTT-SN device. Its methods are safe for concurrent use.
type Client struct {
	opt    Options
	closed chan struct{}
	wg     sync.WaitGroup

	// turn is held during each call that talks to the gateway, and guards the two fields below.
	turn       chan struct{}
	lastID     uint16
	unfinished *outbound

	mu      sync.Mutex
	link    *link // nil without a connection
	state   state
	lost    chan struct{} // open exactly while the state is active
	err     error         // why lost was closed
	pending *request
	topics  topics
	inbound inbound
}

// link is a connection with its reader.
type link struct {
	conn net.Conn
	done chan struct{} // closed when the reader has exited
}

// New returns a client that owns conn, which may be nil. It sends nothing.
func New(conn net.Conn, opt Options) *Client {
	opt.setDefaults()
	c := &Client{opt: opt, closed: make(chan struct{}), turn: make(chan struct{}, 1), lost: make(chan struct{})}
	close(c.lost)
	c.err = ErrNotConnected
	c.Use(conn)
	return c
}

// Use closes the present connection and continues with conn, which may be nil. The client keeps its state. A
// sleeping client can then wake; an active one must usually connect again, because the gateway does not know the
// new address.
func (c *Client) Use(conn net.Conn) {
	c.mu.Lock()
	old, closed := c.link, c.isClosed()
	c.link = nil
	if conn != nil && !closed {
		l := &link{conn: conn, done: make(chan struct{})}
		c.link = l
		c.wg.Go(func() { c.read(l) })
	}
	c.mu.Unlock()
	if conn != nil && closed {
		_ = conn.Close() // nothing was sent
	}
	if old != nil {
		_ = old.conn.Close() // a datagram connection has nothing to flush
		<-old.done
	}
}

// Close ends the client without a DISCONNECT, as a power failure would.
func (c *Client) Close() {
	c.mu.Lock()
	if !c.isClosed() {
		close(c.closed)
		c.leave(disconnected, ErrClosed)
	}
	c.mu.Unlock()
	c.Use(nil)
	c.wg.Wait()
}

// Lost returns a channel that is closed when the client is no longer active. Call it after Connect.
func (c *Client) Lost() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lost
}

// Err returns nil while the client is active, and otherwise why it is not. After Sleep and Disconnect that is
// ErrNotConnected.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func (c *Client) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// leave enters a state other than active. The caller holds mu.
func (c *Client) leave(next state, why error) {
	if c.state == active {
		close(c.lost)
	}
	c.state, c.err = next, why
}

// lose ends an active connection. A sleeping client stays asleep, and can try another gateway.
func (c *Client) lose(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == active {
		c.leave(disconnected, why)
	}
}

// send writes one packet to the present connection.
func (c *Client) send(p mqttsn.Packet) error {
	c.mu.Lock()
	l := c.link
	c.mu.Unlock()
	if l == nil {
		return ErrNotConnected
	}
	return c.write(l, p)
}

func (c *Client) write(l *link, p mqttsn.Packet) error {
	frame := p
	if c.opt.NodeID != nil {
		frame = &mqttsn.Encapsulated{NodeID: c.opt.NodeID, Packet: p}
	}
	datagram, err := mqttsn.Encode(frame)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if c.opt.Trace != nil {
		c.opt.Trace(true, p)
	}
	if _, err := l.conn.Write(datagram); err != nil && !unreachable(err) {
		return fmt.Errorf("send %v: %w", p.Type(), err)
	}
	return nil
}

// unreachable recognizes the ICMP error that a connected UDP socket reports. It counts as a lost datagram, since
// the gateway may be restarting.
func unreachable(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

func (c *Client) read(l *link) {
	defer close(l.done)
	buf := make([]byte, c.opt.ReadBuffer)
	for {
		n, err := l.conn.Read(buf)
		switch {
		case err == nil:
			if p := c.decode(buf[:n]); p != nil {
				c.receive(l, p)
			}
		case !unreachable(err):
			c.broken(l, fmt.Errorf("%w: read: %w", ErrNotConnected, err))
			return
		}
	}
}

// decode returns nil for a datagram that is malformed or meant for another wireless node.
func (c *Client) decode(datagram []byte) mqttsn.Packet {
	p, err := mqttsn.Decode(datagram)
	if err != nil {
		return nil
	}
	e, encapsulated := p.(*mqttsn.Encapsulated)
	switch {
	case c.opt.NodeID == nil && !encapsulated:
		return p
	case c.opt.NodeID != nil && encapsulated && bytes.Equal(e.NodeID, c.opt.NodeID):
		return e.Packet
	}
	return nil
}

// broken handles the end of a connection that the client did not close, such as a DTLS alert.
func (c *Client) broken(l *link, why error) {
	c.mu.Lock()
	current := c.link == l
	if current {
		c.link = nil
		c.finish(why)
		if c.state == active {
			c.leave(disconnected, why)
		}
	}
	c.mu.Unlock()
	if current {
		_ = l.conn.Close() // why says more
	}
}
