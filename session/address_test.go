package session_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// bannedAddr are rights that ban one address.
type bannedAddr struct {
	fewer
	addr string
}

func (b bannedAddr) Bar(id *session.Identity) session.Bar {
	if id.Addr.String() == b.addr {
		return session.BarBanned
	}
	return session.NoBar
}

// movingConn is a connection whose client can change its address.
type movingConn struct {
	net.Conn
	moved func(net.Addr)
}

func (c *movingConn) OnMove(moved func(net.Addr)) { c.moved = moved }

func udpAddr(ip string) net.Addr {
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 1))
}

func TestAddressBansFollowAClientThatMoves(t *testing.T) {
	for _, banFirst := range []bool{true, false} {
		run(t, func(r *rig) {
			srv := r.nodes[0].Server
			near, far := sessiontest.Pipe(1 << 16)
			nc := &movingConn{Conn: far}
			srv.Serve(nc, session.Meta{Listener: "quic", Transport: "quic", Peer: udpAddr("192.0.2.1")})
			c := sessiontest.NewClient(near, mqtt.V5)
			defer c.Close()
			c.Connect(r.T, &mqtt.Connect{ClientID: "c"})
			ban := func() {
				srv.Enforce(bannedAddr{addr: "192.0.2.3"})
				srv.Review()
			}
			if banFirst {
				ban()
			}
			nc.moved(udpAddr("192.0.2.2"))
			c.Subscribe(r.T, 1, "t")
			nc.moved(udpAddr("::ffff:192.0.2.3"))
			if !banFirst {
				ban()
			}
			c.ExpectDisconnect(r.T, mqtt.NotAuthorized)
		})
	}
}
