package session

import (
	"net"
	"net/netip"
	"sync/atomic"
)

// mover is a connection that survives a change of its client's address, as in QUIC and DTLS.
type mover interface {
	// OnMove registers a function that gets each new address.
	OnMove(func(to net.Addr))
}

// movingAddr is the Meta.Peer of a mover. It is always the current address, so client lists, logs and traces
// follow the client.
type movingAddr struct{ now atomic.Pointer[net.Addr] }

func (a *movingAddr) Network() string { return (*a.now.Load()).Network() }
func (a *movingAddr) String() string  { return (*a.now.Load()).String() }

// AddrPort is the method that TCP and UDP addresses have.
func (a *movingAddr) AddrPort() netip.AddrPort {
	if ap, ok := (*a.now.Load()).(interface{ AddrPort() netip.AddrPort }); ok {
		return ap.AddrPort()
	}
	return netip.AddrPort{}
}

// followMoves makes the connection follow its client's address, and end if the client moves to a banned one.
// It must be called before the connection's goroutines start.
func (c *Conn) followMoves() {
	m, ok := c.deps.nc.(mover)
	if !ok {
		return
	}
	first, peer := c.params.meta.Peer, &movingAddr{}
	peer.now.Store(&first)
	c.params.meta.Peer = peer
	m.OnMove(func(to net.Addr) {
		peer.now.Store(&to)
		c.mu.Lock()
		defer c.mu.Unlock()
		// Until the greeting, the handshake owns c.params.ident and checks the address itself.
		if c.life.connack != connackNone && !c.life.isClosing() {
			if bar := c.params.barredBy(c.srv.rights.Load()); bar != NoBar {
				c.life.closeLocked(bar.cause())
			}
		}
	})
}

// barredBy says what keeps the client out, at the address of its login or at its current one.
func (cp *connParams) barredBy(r *enforced) Bar {
	bar := r.Bar(&cp.ident)
	peer, moves := cp.meta.Peer.(*movingAddr)
	if bar != NoBar || !moves {
		return bar
	}
	moved := Identity{Principal: cp.ident.Principal, ClientID: cp.ident.ClientID, Addr: peer.AddrPort().Addr().Unmap()}
	if moved.Addr == cp.ident.Addr {
		return NoBar
	}
	return r.Bar(&moved)
}
