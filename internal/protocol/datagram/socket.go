package datagram

import (
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// path is the pair of addresses between which datagrams travel. It is the net.Addr that pion/dtls sees, so that
// a reply finds its source address again.
type path struct {
	remote netip.AddrPort
	local  netip.Addr // the zero value leaves the choice to the kernel
}

func (path) Network() string         { return "udp" }
func (p path) String() string        { return p.remote.String() }
func (p path) udpAddr() *net.UDPAddr { return net.UDPAddrFromAddrPort(p.remote) }

// addrPort returns the IP address and the port of a, or the zero value if it has none.
func addrPort(a net.Addr) netip.AddrPort {
	if ip, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		return unmapped(ip.AddrPort())
	}
	return netip.AddrPort{}
}

func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

// socket answers each datagram from the address that it was sent to. On a host with several addresses, the
// kernel would choose by its routes, and a NAT gateway or a connected socket would discard the reply.
type socket struct {
	conn  net.PacketConn
	udp   *net.UDPConn // nil if conn is not a socket of the operating system
	bound netip.AddrPort
	oob   []byte // the reader's buffer for control messages; nil if the socket delivers none
	drop  func(reason string)
}

func newSocket(conn net.PacketConn, drop func(reason string)) *socket {
	s := &socket{conn: conn, bound: addrPort(conn.LocalAddr()), drop: drop}
	s.udp, _ = conn.(*net.UDPConn)
	if s.udp == nil || !s.bound.Addr().IsUnspecified() {
		return s
	}
	// An IPv6 socket reports the destination of IPv4 datagrams too. Windows supports neither option.
	if s.bound.Addr().Is4() {
		if ipv4.NewPacketConn(s.udp).SetControlMessage(ipv4.FlagDst, true) == nil {
			s.oob = ipv4.NewControlMessage(ipv4.FlagDst)
		}
	} else if ipv6.NewPacketConn(s.udp).SetControlMessage(ipv6.FlagDst, true) == nil {
		s.oob = ipv6.NewControlMessage(ipv6.FlagDst)
	}
	return s
}

// receive reads one datagram. Only the port's reader calls it.
func (s *socket) receive(buf []byte) (int, path, error) {
	if s.udp == nil {
		n, from, err := s.conn.ReadFrom(buf)
		return n, path{remote: addrPort(from)}, err
	}
	n, oobLen, _, from, err := s.udp.ReadMsgUDPAddrPort(buf, s.oob)
	if err != nil {
		return 0, path{}, err
	}
	return n, path{remote: unmapped(from), local: s.destination(s.oob[:oobLen])}, nil
}

// destination returns the local address that the control messages of a datagram name.
func (s *socket) destination(oob []byte) netip.Addr {
	var ip net.IP
	var v4 ipv4.ControlMessage
	var v6 ipv6.ControlMessage
	switch {
	case len(oob) == 0:
	case s.bound.Addr().Is4() && v4.Parse(oob) == nil:
		ip = v4.Dst
	case v6.Parse(oob) == nil:
		ip = v6.Dst
	}
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// dialed returns the local end of a path.
func (s *socket) dialed(p path) netip.AddrPort {
	if !p.local.IsValid() {
		return s.bound
	}
	return netip.AddrPortFrom(p.local, s.bound.Port())
}

// send writes one datagram, and counts it if that fails.
func (s *socket) send(datagram []byte, to path) error {
	var err error
	if s.udp == nil {
		_, err = s.conn.WriteTo(datagram, to.udpAddr())
	} else if err = s.write(datagram, sourceMessage(to.local), to.remote); err != nil && to.local.IsValid() {
		err = s.write(datagram, nil, to.remote) // the peer has dialed a broadcast address, or one that is gone
	}
	if err != nil {
		s.drop(dropSend)
		return fmt.Errorf("send to %s: %w", to, err)
	}
	return nil
}

// sourceMessage returns the control message that sets the source address of a datagram.
func sourceMessage(local netip.Addr) []byte {
	switch {
	case local.Is4():
		return (&ipv4.ControlMessage{Src: local.AsSlice()}).Marshal()
	case local.Is6():
		return (&ipv6.ControlMessage{Src: local.AsSlice()}).Marshal()
	}
	return nil
}
