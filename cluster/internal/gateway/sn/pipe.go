package sn

import (
	"cmp"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// pipeInput is the number of bytes that may wait for the server before the gateway drops the device's
	// PUBLISH packets. Its other packets are limited by the state of the connection.
	pipeInput = 64 << 10
	// pipeOutput is the number of bytes that may wait for the gateway before Write blocks.
	pipeOutput = 16 << 10
)

// pipe is the net.Conn over which the session server exchanges MQTT 5 with a device. The exported methods are
// the server's end. The others are the gateway's, and never block.
type pipe struct {
	link    datagram.Link
	ticket  *transport.Ticket
	changed func() // tells the device that there is output, or that the server has closed the pipe

	mu        sync.Mutex
	in        []byte
	inErr     error // what Read returns after in
	out       []byte
	closed    bool // by the server
	reported  bool // take has returned closed
	abandoned bool // by the gateway: output is discarded
	readBy    time.Time
	writeBy   time.Time
	waiting   chan struct{} // closed at the next change; nil if nobody waits
	parks     bool
	resume    func() // restarts the parked reader
	moved     func(net.Addr)
}

// put adds input for the server.
func (p *pipe) put(data []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inErr == nil {
		p.in = append(p.in, data...)
		p.signalLocked()
	}
}

func (p *pipe) congested() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.in) >= pipeInput
}

// endInput lets the server read EOF after the input that it has.
func (p *pipe) endInput() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inErr = cmp.Or(p.inErr, io.EOF)
	p.signalLocked()
}

// abandon lets the server read why, or EOF if that is nil, after the input that it has.
func (p *pipe) abandon(why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inErr, p.abandoned, p.out = cmp.Or(p.inErr, why, io.EOF), true, nil
	p.signalLocked()
}

// take returns the server's output if it is wanted, or if it is the last. closed is true only once.
func (p *pipe) take(wanted bool) (data []byte, closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !wanted && !p.closed {
		return nil, false
	}
	data, closed = p.out, p.closed && !p.reported
	p.out, p.reported = nil, p.closed
	if data != nil {
		p.signalLocked()
	}
	return data, closed
}

func (p *pipe) hasOutput() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.out) > 0
}

// moveTo tells the server the new address of a DTLS peer.
func (p *pipe) moveTo(remote netip.AddrPort) {
	p.mu.Lock()
	moved := p.moved
	p.mu.Unlock()
	if moved != nil {
		moved(net.UDPAddrFromAddrPort(remote))
	}
}

// signalLocked wakes a Read or Write that waits, and a parked reader that has something to do.
func (p *pipe) signalLocked() {
	if p.waiting != nil {
		close(p.waiting)
		p.waiting = nil
	}
	if p.resume != nil && (len(p.in) > 0 || p.inErr != nil || !p.readBy.IsZero()) {
		go p.resume()
		p.resume = nil
	}
}

// waitLocked releases the lock until the pipe changes or the deadline passes.
func (p *pipe) waitLocked(deadline time.Time) {
	if p.waiting == nil {
		p.waiting = make(chan struct{})
	}
	waiting := p.waiting
	p.mu.Unlock()
	defer p.mu.Lock()
	if deadline.IsZero() {
		<-waiting
		return
	}
	t := time.NewTimer(time.Until(deadline))
	defer t.Stop()
	select {
	case <-waiting:
	case <-t.C:
	}
}

func passed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// HasInput reports whether Read has data to return.
func (p *pipe) HasInput() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.in) > 0
}

// Read implements net.Conn.
func (p *pipe) Read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch {
		case passed(p.readBy):
			return 0, os.ErrDeadlineExceeded
		case len(p.in) > 0:
			n := copy(b, p.in)
			if p.in = p.in[n:]; len(p.in) == 0 {
				p.in = nil
			}
			return n, nil
		case p.inErr != nil:
			return 0, p.inErr
		case p.parks && p.readBy.IsZero():
			return 0, socket.ErrQuiet
		}
		p.waitLocked(p.readBy)
	}
}

// Write implements net.Conn.
func (p *pipe) Write(b []byte) (int, error) {
	written := 0
	for written < len(b) {
		n, err := p.writeSome(b[written:])
		if written += n; err != nil {
			return written, err
		}
		p.changed()
	}
	return written, nil
}

func (p *pipe) writeSome(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch {
		case p.closed:
			return 0, net.ErrClosed
		case p.abandoned:
			return len(b), nil
		case len(p.out) < pipeOutput:
			n := min(len(b), pipeOutput-len(p.out))
			p.out = append(p.out, b[:n]...)
			return n, nil
		case passed(p.writeBy):
			return 0, os.ErrDeadlineExceeded
		}
		p.waitLocked(p.writeBy)
	}
}

// Close implements net.Conn.
func (p *pipe) Close() error {
	p.mu.Lock()
	p.closed, p.in, p.inErr = true, nil, net.ErrClosed
	p.signalLocked()
	p.mu.Unlock()
	p.ticket.Release()
	p.changed()
	return nil
}

// CloseWrite closes the pipe. The server calls it to let a client read its last packets, which Close does too.
func (p *pipe) CloseWrite() error { return p.Close() }

// AllowParking lets Read return socket.ErrQuiet instead of waiting, so that an idle device has no goroutine.
func (p *pipe) AllowParking() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.parks = true
}

// Park starts resume when there is input, a read deadline or an end.
func (p *pipe) Park(resume func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resume = resume
	p.signalLocked()
}

// OnMove sets the function that learns of a new address.
func (p *pipe) OnMove(moved func(net.Addr)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.moved = moved
}

// Established frees the connection's place among the pending handshakes.
func (p *pipe) Established() { p.ticket.Established() }

// LocalAddr implements net.Conn.
func (p *pipe) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(p.link.Local()) }

// RemoteAddr implements net.Conn.
func (p *pipe) RemoteAddr() net.Addr { return net.UDPAddrFromAddrPort(p.link.Remote()) }

// SetDeadline implements net.Conn.
func (p *pipe) SetDeadline(t time.Time) error {
	return cmp.Or(p.SetReadDeadline(t), p.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (p *pipe) SetReadDeadline(t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readBy = t
	p.signalLocked()
	return nil
}

// SetWriteDeadline implements net.Conn.
func (p *pipe) SetWriteDeadline(t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writeBy = t
	p.signalLocked()
	return nil
}
