package sn

import (
	"crypto/tls"
	"net"
	"net/netip"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/session"
)

// TLS gives the login backends the certificate chains and the server name of a DTLS handshake, by which they
// choose the tenant.
func (p *pipe) TLS() *tls.ConnectionState { return p.link.Identity().TLS() }

// LoginFailed implements datagram.Handler.
func (g *Gateway) LoginFailed(peer netip.AddrPort, identity string) {
	g.srv.RefuseKey(session.Meta{
		Listener: g.port.Config().Name, Transport: datagram.TransportDTLS, Peer: net.UDPAddrFromAddrPort(peer),
	}, identity)
}
