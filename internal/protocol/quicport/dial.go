package quicport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// ALPN is the application protocol that the dialer asks for.
	ALPN = "mqtt"
	// nextAddressAfter is how long an address may be silent before Dial also tries the next one. UDP does not
	// report that nothing listens.
	nextAddressAfter = 300 * time.Millisecond
	// clientIdleTimeout ends a connection whose server is silent. The client pings after half of it, which also
	// keeps its NAT binding, and shows the server a new address.
	clientIdleTimeout = 30 * time.Second
)

// Dial connects from the IP address local to addr ("host:port"), and opens the control stream. local and cfg may be
// nil. If the host has several addresses, the first one that completes the handshake wins. An error is a
// *net.OpError.
func Dial(ctx context.Context, local net.IP, addr string, cfg *tls.Config) (*ClientConn, error) {
	addrs, err := transport.TCP{}.Lookup(ctx, addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: Transport, Err: err}
	}
	if cfg = clientTLS(cfg); cfg.ServerName == "" {
		cfg.ServerName, _, _ = net.SplitHostPort(addr) // Lookup has checked it
	}
	return dialFirst(ctx, addrs, func(ctx context.Context, addr string) (*ClientConn, error) {
		remote, err := net.ResolveUDPAddr("udp", addr)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: Transport, Err: err}
		}
		network := "udp6"
		if remote.IP.To4() != nil {
			network = "udp4"
		}
		socket, err := net.ListenUDP(network, &net.UDPAddr{IP: local})
		if err != nil {
			return nil, dialError(remote, err)
		}
		return DialPacket(ctx, socket, remote, cfg)
	})
}

// dialFirst starts the next attempt when one fails or stays silent, and returns the first connection. If all fail,
// it prefers the error of an address that has answered.
func dialFirst(ctx context.Context, addrs []string, dial func(context.Context, string) (*ClientConn, error)) (
	conn *ClientConn, err error,
) {
	type result struct {
		conn *ClientConn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, running := make(chan result), 0
	for running > 0 || conn == nil && len(addrs) > 0 {
		var next <-chan time.Time
		if conn == nil && len(addrs) > 0 {
			go func(addr string) {
				c, err := dial(ctx, addr)
				results <- result{c, err}
			}(addrs[0])
			addrs, running, next = addrs[1:], running+1, time.After(nextAddressAfter)
		}
		select {
		case <-next:
		case r := <-results:
			running--
			switch {
			case r.err != nil && conn == nil && (err == nil || answered(r.err)):
				err = r.err
			case r.err == nil && conn == nil:
				conn, err = r.conn, nil
				cancel()
			case r.err == nil:
				r.conn.end()
			}
		}
	}
	return conn, err
}

func answered(err error) bool {
	_, ok := errors.AsType[*quic.TransportError](err)
	return ok || errors.Is(err, ErrRefused)
}

// DialPacket is Dial over a given socket. The socket is closed with the connection, and after an error.
func DialPacket(ctx context.Context, socket net.PacketConn, remote net.Addr, cfg *tls.Config) (*ClientConn, error) {
	silenceLibrary()
	c := &ClientConn{endpoint: &quic.Transport{Conn: socket}, done: make(chan struct{})}
	var err error
	c.qc, err = c.endpoint.Dial(ctx, remote, clientTLS(cfg), &quic.Config{
		Versions: []quic.Version{quic.Version1}, InitialPacketSize: packetSize, DisablePathMTUDiscovery: true,
		MaxIdleTimeout: clientIdleTimeout, KeepAlivePeriod: clientIdleTimeout,
		MaxIncomingStreams: -1, MaxIncomingUniStreams: -1,
	})
	if err == nil {
		c.stream, err = c.qc.OpenStreamSync(ctx)
	}
	if err != nil {
		c.end()
		return nil, dialError(remote, err)
	}
	c.start()
	return c, nil
}

func clientTLS(cfg *tls.Config) *tls.Config {
	if cfg = cfg.Clone(); cfg == nil {
		cfg = &tls.Config{}
	}
	cfg.MinVersion = tls.VersionTLS13
	if len(cfg.NextProtos) == 0 {
		cfg.NextProtos = []string{ALPN}
	}
	return cfg
}

func dialError(remote net.Addr, err error) error {
	op := "dial"
	failure, _ := errors.AsType[*quic.TransportError](err)
	switch {
	case timedOut(err):
		err = ErrNoAnswer
	case failure == nil:
	case failure.ErrorCode == quic.ConnectionRefused:
		err = ErrRefused
	default:
		op = "handshake" // the server is reachable
	}
	return &net.OpError{Op: op, Net: Transport, Addr: remote, Err: err}
}
