package quicport

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// Transport is the name of QUIC connections in metrics, logs and the admin API.
const Transport = "quic"

const (
	// maxStreams is how many streams a client may have open, including the control stream.
	maxStreams = 16
	// packetSize is the size of the largest datagram that the port and the dialer send. Every QUIC path carries it.
	// Path MTU discovery is off, because quic-go keeps a discovered size when the path stops carrying it.
	packetSize = minInitial
	// A stream's receive window starts at initialWindow, and grows to maxWindow while the session keeps up.
	initialWindow = 64 << 10
	maxWindow     = 256 << 10
	// connectionWindow is so large that only the streams' windows limit a client. Otherwise the streams that wait
	// for a large packet of another stream could use up the credit that the rest of this packet needs. quic-go
	// renews a window only when a quarter of it has been read.
	connectionWindow = maxStreams * maxWindow * 4 / 3
)

// Port accepts MQTT clients over QUIC.
type Port struct {
	base     *transport.PacketPort
	endpoint *quic.Transport
	listener *quic.EarlyListener
	ready    chan *Conn // unbuffered: a connection that waits here holds a pending place
	chunks   sync.Pool  // *[chunkSize]byte, for reading a stream
	buffers  sync.Pool  // *bytes.Buffer, for input
	// throttledAt is when the connect rate was last seen exceeded. It belongs to demandRetry.
	throttledAt time.Time

	ctx  context.Context // ends at Close
	stop context.CancelFunc
	once sync.Once
	wg   sync.WaitGroup
}

// Open starts to accept QUIC handshakes on base. The caller closes base after the port.
func Open(base *transport.PacketPort) (*Port, error) {
	if base.TLS() == nil {
		return nil, fmt.Errorf("%w: QUIC needs a certificate", transport.ErrConfig)
	}
	silenceLibrary()
	cfg := base.Config()
	p := &Port{base: base, ready: make(chan *Conn)}
	p.chunks.New = func() any { return new([chunkSize]byte) }
	p.ctx, p.stop = context.WithCancel(context.Background())
	resetKey := cfg.QUIC.ResetKey
	if resetKey == nil {
		resetKey = new([32]byte)
		_, _ = rand.Read(resetKey[:])
	}
	ids := newConnectionIDs(resetKey)
	p.endpoint = &quic.Transport{
		Conn:                  filter{base: base, ids: ids}.wrap(base.Socket()),
		ConnectionIDGenerator: ids, StatelessResetKey: (*quic.StatelessResetKey)(resetKey),
		VerifySourceAddress: p.demandRetry, ConnContext: p.admit,
	}
	current := &tls.Config{
		MinVersion:         tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return handshakeTLS(base.TLS()), nil },
	}
	// ListenEarly returns a connection during its handshake, so that it can be evicted. It does not enable 0-RTT.
	var err error
	if p.listener, err = p.endpoint.ListenEarly(current, serverConfig(cfg)); err != nil {
		p.stop()
		return nil, fmt.Errorf("open QUIC port: %w", errors.Join(err, p.endpoint.Close()))
	}
	p.wg.Go(p.acceptConnections)
	return p, nil
}

// handshakeTLS turns session tickets off if cfg asks for client certificates. crypto/tls puts the client's chain into
// the ticket, which then exceeds the fixed buffer in which NanoSDK stores it.
func handshakeTLS(cfg *tls.Config) *tls.Config {
	if cfg.ClientAuth != tls.NoClientCert {
		cfg = cfg.Clone()
		cfg.SessionTicketsDisabled = true
	}
	return cfg
}

func serverConfig(cfg *transport.ClientConfig) *quic.Config {
	return &quic.Config{
		Versions: []quic.Version{quic.Version1}, InitialPacketSize: packetSize, DisablePathMTUDiscovery: true,
		// A replayed CONNECT could take over a session, publish its will or erase its queue.
		Allow0RTT: false,
		// quic-go allows twice this time for the whole handshake.
		HandshakeIdleTimeout: max(cfg.HandshakeTimeout/2, time.Millisecond),
		// The lower idle timeout of both sides applies, and quic-go pings after half of it. So an idle client stays
		// connected until its MQTT keep alive expires.
		MaxIdleTimeout: cfg.QUIC.IdleTimeout, KeepAlivePeriod: cfg.QUIC.IdleTimeout,

		MaxIncomingStreams: maxStreams, MaxIncomingUniStreams: -1,
		InitialStreamReceiveWindow: initialWindow, MaxStreamReceiveWindow: maxWindow,
		InitialConnectionReceiveWindow: connectionWindow, MaxConnectionReceiveWindow: connectionWindow,
	}
}

// Accept returns the next client that has opened its control stream. The read deadline is Conn.HandshakeDeadline:
// the owner sets another once CONNECT has arrived, and calls Conn.Established once it is accepted. After Close,
// Accept returns transport.ErrClosed.
func (p *Port) Accept() (*Conn, error) {
	select {
	case c := <-p.ready:
		return c, nil
	case <-p.ctx.Done():
		return nil, fmt.Errorf("accept QUIC client: %w", transport.ErrClosed)
	}
}

// Close ends the port and all its connections, and waits for its goroutines. A connection that its owner has closed
// keeps the rest of its second to deliver its last packets.
func (p *Port) Close() error {
	var err error
	p.once.Do(func() {
		p.stop()
		err = p.listener.Close()
		p.wg.Wait()
		err = errors.Join(err, p.endpoint.Close())
	})
	return err
}
