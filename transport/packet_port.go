package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

// Reasons for PacketPort.Drop and PacketPort.Refuse that all protocols have.
const (
	// DropNetwork is a datagram from outside ClientConfig.Networks.
	DropNetwork = "network"
	// RefusedTLS is a failed TLS or DTLS handshake.
	RefusedTLS = reasonTLS
	// RefusedTimeout is a handshake that took too long.
	RefusedTimeout = reasonTimeout
)

// UDPBuffer is the size of the receive and send buffers that a PacketPort asks the kernel for. It is what
// quic-go asks for, and holds the datagrams of several thousand devices that wake at once.
const UDPBuffer = 7 << 20

var (
	// ErrShut means that the port takes no new peers, because it is paused or its node is out of service.
	ErrShut = errors.New("transport: the listener accepts no new clients")
	// ErrNetwork means that a peer is outside ClientConfig.Networks.
	ErrNetwork = errors.New("transport: the address is outside the networks of the listener")
)

// PacketPort is the base of a listener on UDP. It owns the socket, the certificates and the metrics, and admits
// peers. It reads no datagram: the package that speaks the protocol does. Its methods are safe for concurrent use.
type PacketPort struct {
	cfg     ClientConfig
	socket  net.PacketConn
	certs   *certificates // nil without TLSFiles
	metrics *portMetrics
	dropped *prometheus.CounterVec
	refused *refusals
	lg      *zap.Logger
	shut    atomic.Bool
	closed  chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
}

// OpenPacketPort binds the socket of a QUIC or MQTT-SN listener and starts to watch its certificate files.
func OpenPacketPort(cfg ClientConfig) (*PacketPort, error) {
	err := cfg.preparePackets()
	if err != nil {
		return nil, err
	}
	network, ok := cfg.Network.(PacketNetwork)
	if !ok {
		return nil, fmt.Errorf("%w: protocol %s needs a network that carries UDP", ErrConfig, cfg.Protocol)
	}
	lg := throttled(cfg.Logger.Named("transport").With(zap.String("listener", cfg.Name)), 20)
	p := &PacketPort{cfg: cfg, lg: lg, refused: &refusals{lg: lg}, closed: make(chan struct{})}
	if cfg.TLSFiles != nil {
		if p.certs, err = openCertificates(cfg.TLSFiles, cfg.Registerer, cfg.Name, lg); err != nil {
			return nil, err
		}
	}
	if p.socket, err = network.ListenPacket(cfg.Addr); err != nil {
		return nil, fmt.Errorf("open UDP port: %w", err)
	}
	p.metrics, p.dropped = newPortMetrics(cfg.Registerer, cfg.Name), newDropCounter(cfg.Registerer, cfg.Name)
	p.dropped.WithLabelValues(DropNetwork) // so that the metric exists before the first drop
	if p.certs != nil {
		p.wg.Go(func() { p.certs.watch(p.closed) })
	}
	lg.Info("listening", zap.String("event", "listener.up"), zap.Stringer("addr", p.Addr()),
		zap.String("protocol", cfg.Protocol), zap.Bool("tls", cfg.Encrypted()))
	if got := socket.GrowBuffers(p.socket, UDPBuffer); got > 0 && got < UDPBuffer {
		lg.Info("the kernel limits the UDP receive buffer, so bursts lose datagrams: "+
			"raise net.core.rmem_max and net.core.wmem_max", zap.Int("bytes", got), zap.Int("wanted", UDPBuffer))
	}
	return p, nil
}

// Config returns the configuration with its defaults. The caller must not change it.
func (p *PacketPort) Config() *ClientConfig { return &p.cfg }

// Socket returns the UDP socket. On the real network it is a *net.UDPConn.
func (p *PacketPort) Socket() net.PacketConn { return p.socket }

// Logger returns a logger that names the listener and limits its rate.
func (p *PacketPort) Logger() *zap.Logger { return p.lg }

// Addr returns the address that the port listens on.
func (p *PacketPort) Addr() net.Addr { return p.socket.LocalAddr() }

// SetShut makes the port refuse new peers, or take them again. Peers that it has admitted stay.
func (p *PacketPort) SetShut(shut bool) { p.shut.Store(shut) }

// Shut reports whether the port refuses new peers.
func (p *PacketPort) Shut() bool { return p.shut.Load() }

// Allows reports whether ClientConfig.Networks permits a source address.
func (p *PacketPort) Allows(peer netip.Addr) bool {
	peer = peer.Unmap().WithZone("")
	return len(p.cfg.Networks) == 0 ||
		slices.ContainsFunc(p.cfg.Networks, func(n netip.Prefix) bool { return n.Contains(peer) })
}

// TLS returns the configuration for a new handshake, or nil if the port has no certificate. It returns the same
// pointer until the files change. The caller must clone it to change it.
func (p *PacketPort) TLS() *tls.Config {
	if p.certs != nil {
		return p.certs.current().server
	}
	return p.cfg.TLS
}

// CheckRevoked returns an error if a CRL revokes a client's verified chains, or if the CRL of their CA has
// expired. The configuration that TLS returns does this itself.
func (p *PacketPort) CheckRevoked(chains [][]*x509.Certificate) error {
	if p.certs == nil || p.certs.current().revocations == nil {
		return nil
	}
	return p.certs.current().revocations.Check(chains, time.Now())
}

// Names returns the common name of a client's verified certificate, and the user that it names.
func (p *PacketPort) Names(chains [][]*x509.Certificate) (commonName, certified string) {
	return certifiedName(nil, chains), certifiedName(p.cfg.TLSFiles, chains)
}

// ReloadTLS reads the files of ClientConfig.TLSFiles now. After an error the old ones stay in use.
func (p *PacketPort) ReloadTLS() error {
	if p.certs == nil {
		return nil
	}
	return p.certs.reload()
}

// CRLExpired reports whether a CRL of the port has expired, and since when.
func (p *PacketPort) CRLExpired() (since time.Time, expired bool) { return p.certs.crlExpired() }

// Drop counts a dropped datagram. reason is a metric label, so it must be a constant.
func (p *PacketPort) Drop(reason string) { p.dropped.WithLabelValues(reason).Inc() }

// Refuse counts a peer that failed its handshake. If there is a cause, it logs it, at most once a minute for
// each address. reason is a metric label, so it must be a constant.
func (p *PacketPort) Refuse(peer net.Addr, reason string, cause error) {
	p.metrics.reject(reason)
	switch {
	case cause == nil || peer == nil || reason == RefusedTimeout: // a timeout is what a forged address causes
	case reason == RefusedTLS:
		p.refused.logPeer(peer, reason, whyNoTLS(true, cause), cause)
	default:
		p.refused.logPeer(peer, reason, "the handshake failed", cause)
	}
}

// Crowded reports whether half of the node's pending places are taken.
func (p *PacketPort) Crowded() bool { return p.cfg.Admission.pendingLen() >= p.cfg.Admission.half() }

// Admit counts a new peer against the node's limits, and never blocks. It returns ErrNetwork, ErrShut or ErrBusy
// for a peer that it refuses, and counts the refusal. verified says that the peer has proved its source address.
//
// The port calls evict at most once, when another client needs the pending place or a CRL revokes the peer's
// certificate. It has then released the ticket. evict must end the peer without blocking. It runs on any
// goroutine, also inside another call of Admit.
func (p *PacketPort) Admit(peer net.Addr, verified bool, evict func()) (*Ticket, error) {
	if from, _ := AddrPort(peer); !p.Allows(from.Addr()) {
		p.Drop(DropNetwork)
		return nil, ErrNetwork
	}
	if p.Shut() {
		p.metrics.reject(reasonPaused)
		return nil, ErrShut
	}
	t := &Ticket{port: p, onEvict: evict, unverified: !verified}
	t.Waiting(true)
	if refusal := p.cfg.Admission.tryAdmit(t); refusal != "" {
		p.metrics.reject(refusal)
		return nil, ErrBusy
	}
	p.metrics.pending.Inc()
	return t, nil
}

// Close closes the socket and stops watching the certificate files. It may be called several times.
func (p *PacketPort) Close() error {
	var err error
	p.once.Do(func() {
		p.shut.Store(true)
		close(p.closed)
		if err = p.socket.Close(); errors.Is(err, net.ErrClosed) { // the protocol has closed it to end its reader
			err = nil
		}
	})
	p.wg.Wait()
	return err
}
