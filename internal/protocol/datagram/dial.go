package datagram

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/pion/dtls/v3"
)

// DialConfig configures [Dial]. The zero value is plain UDP.
type DialConfig struct {
	// Socket is the socket to use, or nil for a new one. Dial owns it, also if it fails.
	Socket net.PacketConn
	// Remote, if set, is the server's address, and addr only gives the name on its certificate.
	Remote net.Addr
	// TLS selects DTLS with certificates. Dial uses RootCAs, Certificates, InsecureSkipVerify and ServerName,
	// which defaults to the host of addr.
	TLS *tls.Config
	// PSKIdentity and PSK select DTLS with a pre-shared key. They exclude TLS.
	PSKIdentity string
	PSK         []byte
}

// Dial connects to a UDP listener. Each Read and each Write of the connection is one datagram. The connection
// ignores datagrams from other addresses, and ICMP errors. With DTLS, it asks for a connection ID, and ctx
// bounds the handshake.
func Dial(ctx context.Context, addr string, cfg DialConfig) (net.Conn, error) {
	plain, err := dialPlain(addr, cfg)
	if err != nil {
		if cfg.Socket != nil {
			err = errors.Join(err, cfg.Socket.Close())
		}
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	if cfg.TLS == nil && len(cfg.PSK) == 0 {
		return plain, nil
	}
	conn, err := dtls.ClientWithOptions(plain, plain.remote, cfg.clientOptions(addr)...)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, errors.Join(err, plain.Close()))
	}
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake's error says more
		if errors.Is(err, context.DeadlineExceeded) && len(cfg.PSK) > 0 {
			return nil, fmt.Errorf("DTLS handshake with %s: no answer, or a wrong PSK identity or key: %w", addr, err)
		}
		return nil, fmt.Errorf("DTLS handshake with %s: %w", addr, err)
	}
	return conn, nil
}

func (cfg DialConfig) clientOptions(addr string) []dtls.ClientOption {
	options := []dtls.ClientOption{
		dtls.WithLoggerFactory(newSilence()), dtls.WithConnectionIDGenerator(dtls.OnlySendCIDGenerator()),
	}
	if cfg.TLS == nil {
		return append(options, dtls.WithCipherSuites(keySuites()...), dtls.WithPSKIdentityHint([]byte(cfg.PSKIdentity)),
			dtls.WithPSK(func([]byte) ([]byte, error) { return cfg.PSK, nil }))
	}
	host, _, _ := net.SplitHostPort(addr)
	options = append(options, dtls.WithCipherSuites(certificateSuites(nil)...), dtls.WithRootCAs(cfg.TLS.RootCAs),
		dtls.WithInsecureSkipVerify(cfg.TLS.InsecureSkipVerify),
		dtls.WithServerName(cmp.Or(cfg.TLS.ServerName, host, "localhost"))) // without a name, any certificate would pass
	if len(cfg.TLS.Certificates) > 0 {
		options = append(options, dtls.WithCertificates(cfg.TLS.Certificates...))
	}
	return options
}

func dialPlain(addr string, cfg DialConfig) (*clientConn, error) {
	switch {
	case cfg.TLS != nil && len(cfg.PSK) > 0:
		return nil, errors.New("DTLS uses either certificates or a pre-shared key, not both")
	case (cfg.PSKIdentity == "") != (len(cfg.PSK) == 0):
		return nil, errors.New("a pre-shared key and its identity are needed together")
	}
	c := &clientConn{PacketConn: cfg.Socket, remote: cfg.Remote}
	if c.remote == nil {
		remote, err := net.ResolveUDPAddr("udp", addr)
		if err != nil {
			return nil, err
		}
		if remote.IP == nil || remote.IP.IsUnspecified() { // this machine, which answers from its loopback address
			remote.IP = net.IPv4(127, 0, 0, 1)
		}
		c.remote = remote
	}
	c.server = addrPort(c.remote)
	if c.PacketConn == nil {
		socket, err := net.ListenUDP("udp", nil)
		if err != nil {
			return nil, err
		}
		c.PacketConn = socket
	}
	return c, nil
}

// clientConn is a socket that talks to one server.
type clientConn struct {
	net.PacketConn
	remote net.Addr
	server netip.AddrPort
}

func (c *clientConn) ReadFrom(buf []byte) (int, net.Addr, error) {
	for {
		n, from, err := c.PacketConn.ReadFrom(buf)
		if err != nil || addrPort(from) == c.server {
			return n, c.remote, err
		}
	}
}

func (c *clientConn) Read(buf []byte) (int, error) {
	n, _, err := c.ReadFrom(buf)
	return n, err
}

func (c *clientConn) Write(datagram []byte) (int, error) { return c.WriteTo(datagram, c.remote) }
func (c *clientConn) RemoteAddr() net.Addr               { return c.remote }
