package transport

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

// Network is where listeners and connections come from. [TCP] is the real
// one; tests inject transporttest's, which runs in memory.
type Network interface {
	// Listen opens a listener on addr ("host:port"; port 0 takes a free one).
	Listen(addr string) (net.Listener, error)
	// Dial connects to addr. It gives up when ctx ends.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// Lookup returns every address that addr ("host:port") stands for at this moment, in the form that Dial takes.
	Lookup(ctx context.Context, addr string) ([]string, error)
}

// PacketNetwork is a [Network] that also carries UDP. QUIC and MQTT-SN listeners need one.
type PacketNetwork interface {
	// ListenPacket opens a UDP socket on addr ("host:port"; port 0 takes a free one). Its addresses are of
	// type *net.UDPAddr.
	ListenPacket(addr string) (net.PacketConn, error)
	// ResolveUDP returns the address to which datagrams for addr ("host:port") are sent.
	ResolveUDP(addr string) (*net.UDPAddr, error)
}

// TCP is the real network, UDP included. The zero value is ready for use.
type TCP struct {
	// KeepAlive is set on every connection, accepted or dialled. The zero
	// value means 15 s idle, 15 s between probes, 4 probes: a peer that
	// vanished is noticed after about 75 s even if nothing is ever sent.
	KeepAlive net.KeepAliveConfig
	// Resolver looks names up. Default: that of the machine.
	Resolver *net.Resolver
}

var (
	_ Network       = TCP{}
	_ PacketNetwork = TCP{}
)

func (t TCP) keepAlive() net.KeepAliveConfig {
	if t.KeepAlive != (net.KeepAliveConfig{}) {
		return t.KeepAlive
	}
	return net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 15 * time.Second, Count: 4}
}

// Listen implements Network. Both 0.0.0.0 and :: accept IPv4 and IPv6, whereas the IPv4-mapped ::ffff:0.0.0.0
// accepts only IPv4, as it does in the socket API.
func (t TCP) Listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: t.keepAlive()}
	socket.Inherit(&lc)
	network := "tcp"
	if a, err := netip.ParseAddrPort(addr); err == nil && a.Addr().Is4In6() {
		network = "tcp4"
	}
	l, err := lc.Listen(context.Background(), network, addr)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
	return tcpListener{l.(*net.TCPListener)}, nil
}

// tcpListener accepts connections of package socket.
type tcpListener struct{ *net.TCPListener }

// Accept implements net.Listener.
func (l tcpListener) Accept() (net.Conn, error) {
	c, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	return socket.Of(c), nil
}

// Dial implements Network. A name that stands for several addresses is
// resolved at every call, and its addresses are tried in turn.
func (t TCP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: t.keepAlive(), Resolver: t.Resolver}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	return socket.Of(c.(*net.TCPConn)), nil
}

// Lookup implements Network. Nothing is remembered from one call to the next.
func (t TCP) Lookup(ctx context.Context, addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", addr, err)
	}
	if host == "" {
		return []string{addr}, nil // this machine
	}
	ips, err := t.Resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", addr, err)
	}
	out := make([]string, len(ips))
	for i, ip := range ips {
		out[i] = net.JoinHostPort(ip.Unmap().String(), port)
	}
	return out, nil
}

// ListenPacket implements PacketNetwork. It returns a *net.UDPConn.
func (TCP) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, err)
	}
	return c, nil
}

// ResolveUDP implements PacketNetwork. It prefers an IPv4 address.
func (TCP) ResolveUDP(addr string) (*net.UDPAddr, error) { return net.ResolveUDPAddr("udp", addr) }

// AddrPort returns the IP address and port of a TCP or UDP address. An IPv4 address is never mapped to IPv6.
// The result is false for nil and for an address of another kind.
func AddrPort(addr net.Addr) (netip.AddrPort, bool) {
	var ap netip.AddrPort
	switch a := addr.(type) {
	case nil:
	case interface{ AddrPort() netip.AddrPort }:
		ap = a.AddrPort()
	default:
		ap, _ = netip.ParseAddrPort(a.String()) // the zero value is not valid
	}
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port()), ap.IsValid()
}
