package datagram

import (
	"bytes"
	"io"
	"net"
	"time"
)

const (
	// parkAfter is the silence after which an association gives up its dtls.Conn and its goroutines.
	parkAfter = 5 * time.Second
	// parkProbation replaces it after a resume, until a record has proven to be authentic.
	parkProbation = 100 * time.Millisecond
	// maxFruitless is how many records a dtls.Conn may read without returning data before it is parked. That
	// frees whatever handshake fragments it has buffered.
	maxFruitless = 32
)

// pipe is the net.PacketConn of one dtls.Conn. It reads the queue of an association, one record at a time,
// and writes to the socket. association.mu guards its fields.
type pipe struct {
	a       *association
	changed chan struct{} // holds a token when ReadFrom should look again
	floor   uint64        // earlier connections have used the sequence numbers below it

	parkAt    time.Time
	fruitless int           // encrypted records that were read, minus the datagrams that came of them
	moving    chan struct{} // closed when pion/dtls has dealt with a record from a new address
	parking   bool          // ReadFrom has ended in order to park the association
	stopped   bool          // ReadFrom has ended, or is about to
	muted     bool          // nothing more leaves
}

// newPipe needs a.mu.
func newPipe(a *association) *pipe {
	return &pipe{a: a, changed: make(chan struct{}, 1), floor: a.nextSeq, parkAt: time.Now().Add(parkProbation)}
}

func (p *pipe) signal() {
	select {
	case p.changed <- struct{}{}:
	default: // a token is there already
	}
}

// ReadFrom returns the next record. io.EOF makes pion/dtls stop reading; it still returns the data that it has
// decrypted.
func (p *pipe) ReadFrom(buf []byte) (int, net.Addr, error) {
	for {
		next, wait, err := p.next()
		switch {
		case err != nil:
			return 0, nil, err
		case next.data != nil:
			return copy(buf, next.data), next.from, nil
		case wait == 0:
			<-p.changed
		default:
			timer := time.NewTimer(wait)
			select {
			case <-p.changed:
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

// next returns a record, or how long to wait for one before the association parks; 0 is forever.
func (p *pipe) next() (next packet, wait time.Duration, err error) {
	a := p.a
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.moving != nil {
		close(p.moving)
		p.moving = nil
	}
	if p.stopped || a.cause != nil {
		return next, 0, io.EOF
	}
	// Only the connection that made the handshake can repeat our Finished, so it stays until data arrives.
	wait = time.Until(p.parkAt)
	if p.fruitless >= maxFruitless || a.stage == stageConfirmed && len(a.queue) == 0 && wait <= 0 {
		p.parking, p.stopped = true, true
		return next, 0, io.EOF
	}
	if len(a.queue) == 0 {
		a.queue = nil
		if a.stage != stageConfirmed {
			wait = 0
		}
		return next, wait, nil
	}
	next, a.queue[0] = a.queue[0], packet{}
	a.queue, a.queued = a.queue[1:], a.queued-len(next.data)
	if _, _, encrypted := encryptedPart(next.data); encrypted && a.stage >= stageEstablished {
		p.fruitless++
	}
	if next.from != a.path {
		p.moving = make(chan struct{})
	}
	return next, 0, nil
}

// WriteTo sends a datagram. It reports no errors: to DTLS, a datagram that was not sent is a lost one.
func (p *pipe) WriteTo(datagram []byte, to net.Addr) (int, error) {
	if p.permits(datagram) {
		_ = p.a.table.socket.send(datagram, to.(path)) // counted
	}
	return len(datagram), nil
}

// permits decides whether a datagram may leave, and notes what the association has to know of it.
func (p *pipe) permits(datagram []byte) bool {
	a := p.a
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.muted {
		return false
	}
	if a.stage == stageHello {
		if len(datagram) > a.credit {
			a.table.base.Drop(dropAmplification)
			return false
		}
		a.credit -= len(datagram)
		if cookie := cookieOf(datagram); cookie != nil {
			a.cookie = bytes.Clone(cookie)
		}
	}
	sequence, size, encrypted := encryptedPart(datagram)
	if !encrypted {
		return true
	}
	if sequence < p.floor { // a repeated nonce would break the cipher; parking is built so that this cannot happen
		p.muted = true
		a.endLocked(errSequence)
		return false
	}
	if a.overhead == 0 {
		a.overhead = size - finishedSize // the first encrypted record is our Finished
	}
	a.nextSeq = max(a.nextSeq, sequence+1)
	return true
}

func (p *pipe) mute() {
	p.a.mu.Lock()
	defer p.a.mu.Unlock()
	p.muted = true
}

// Close ends ReadFrom.
func (p *pipe) Close() error {
	p.a.mu.Lock()
	defer p.a.mu.Unlock()
	p.stopped = true
	p.signal()
	return nil
}

// SetReadDeadline ends ReadFrom too: pion/dtls sets a deadline only to stop its reader for good.
func (p *pipe) SetReadDeadline(time.Time) error  { return p.Close() }
func (p *pipe) SetDeadline(time.Time) error      { return p.Close() }
func (p *pipe) SetWriteDeadline(time.Time) error { return nil }
func (p *pipe) LocalAddr() net.Addr              { return p.a.table.socket.conn.LocalAddr() }
