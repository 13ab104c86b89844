package datagram

import (
	"errors"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// MaxDatagram is the size of the largest plain datagram that a port receives.
const MaxDatagram = 65507

// After failuresBeforePause read errors in a row, the reader waits readPause after each, so that a broken
// socket does not take a CPU.
const (
	failuresBeforePause = 100
	readPause           = 10 * time.Millisecond
)

// Port reads the datagrams of a UDP listener.
type Port struct {
	base    *transport.PacketPort
	socket  *socket
	handler Handler
	table   *table // nil without DTLS

	closing   chan struct{}
	readerEnd chan struct{}
	once      sync.Once
}

// Open starts to read the socket of base. The port speaks DTLS if base has certificates or pre-shared keys;
// keys may be nil without the latter. While base is shut, the port starts no handshake.
func Open(base *transport.PacketPort, h Handler, keys KeyFunc) (*Port, error) {
	return open(base, h, keys, limits{hellos: maxHellos, idle: maxIdle})
}

func open(base *transport.PacketPort, h Handler, keys KeyFunc, bounds limits) (*Port, error) {
	if err := checkSecurity(base, keys); err != nil {
		return nil, err
	}
	p := &Port{
		base: base, socket: newSocket(base.Socket(), base.Drop), handler: h,
		closing: make(chan struct{}), readerEnd: make(chan struct{}),
	}
	if base.TLS() != nil || base.Config().PSK != transport.PSKOff {
		p.table = newTable(p, keys, bounds)
	}
	go p.read()
	return p, nil
}

// Close ends every association, closes the PacketPort and waits for the goroutines of the port.
func (p *Port) Close() error {
	var err error
	p.once.Do(func() {
		if p.table != nil {
			p.table.close()
		}
		close(p.closing)
		err = p.base.Close()
	})
	<-p.readerEnd
	return err
}

// read runs until the socket is closed. Any other error concerns one datagram: Windows, for example, reports
// an ICMP message about an earlier write to the next read.
func (p *Port) read() {
	defer close(p.readerEnd)
	buf := make([]byte, 1<<16) // more than UDP carries, so the kernel truncates nothing
	for failures := 0; ; {
		n, from, err := p.socket.receive(buf)
		if err == nil {
			failures = 0
			p.dispatch(buf[:n], from)
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		p.base.Drop(dropSocket)
		if failures++; failures == failuresBeforePause {
			p.base.Logger().Warn("cannot read from the UDP socket; retrying", zap.Error(err))
		}
		if failures >= failuresBeforePause {
			select {
			case <-time.After(readPause):
			case <-p.closing:
				return
			}
		}
	}
}

func (p *Port) dispatch(datagram []byte, from path) {
	switch ip := from.remote.Addr(); {
	case !ip.IsValid() || ip.IsUnspecified() || ip.IsMulticast() || from.remote.Port() == 0:
		p.base.Drop(dropSource)
	case !p.base.Allows(ip):
		p.base.Drop(transport.DropNetwork)
	case len(datagram) == 0:
		p.base.Drop(dropMalformed)
	case len(datagram) > MaxDatagram:
		p.base.Drop(dropOversized)
	case p.table != nil:
		p.table.receive(datagram, from)
	default:
		p.handler.Receive(plainLink{p.socket, from}, datagram)
	}
}
