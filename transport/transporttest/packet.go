package transporttest

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// maxDatagram is the largest payload of UDP over IPv4.
	maxDatagram = 65507
	// socketQueue is how many datagrams a socket holds for its reader. It drops further ones.
	socketQueue = 1 << 14
	// reorderDelay is the least time by which a reordered datagram is late.
	reorderDelay = 5 * time.Millisecond
)

// DatagramFaults are the probabilities, from 0 to 1, with which a link treats each datagram badly.
type DatagramFaults struct {
	// Drop loses it.
	Drop float64
	// Duplicate delivers it twice.
	Duplicate float64
	// Reorder holds it back for the link's delay and 5 ms more, so that later ones overtake it.
	Reorder float64
}

// SetDatagramFaults sets the faults of datagrams from one node to another. Each link draws from its own
// seeded generator.
func (h *Hub) SetDatagramFaults(from, to string, faults DatagramFaults) {
	h.link(from, to).update(func(k *link) { k.faults = faults })
}

// FilterDatagrams shows filter each datagram from one node to another, on the sender's goroutine. It returns how
// many copies travel: 0 drops the datagram, 2 duplicates it. nil removes the filter.
func (h *Hub) FilterDatagrams(from, to string, filter func(p []byte) (copies int)) {
	h.link(from, to).update(func(k *link) { k.filter = filter })
}

// IP returns the address of a host in datagrams. A host whose name is an IP address has that one. The others
// get addresses from 10.0.0.0/8.
func (h *Hub) IP(name string) netip.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.hostLocked(name).ip
}

func (h *Hub) newIPLocked(name string) netip.Addr {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip
	}
	n := len(h.hosts) + 1
	return netip.AddrFrom4([4]byte{10, byte(200 + n>>16), byte(n >> 8), byte(n)})
}

// delays returns the travel time of each copy of a datagram that arrives.
func (k *link) delays(p []byte) []time.Duration {
	k.mu.Lock()
	filter := k.filter
	k.mu.Unlock()
	copies := 1
	if filter != nil {
		copies = filter(p)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	happens := func(chance float64) bool { return chance > 0 && k.rng.Float64() < chance }
	if k.cut || copies <= 0 || happens(k.faults.Drop) {
		return nil
	}
	if happens(k.faults.Duplicate) {
		copies++
	}
	out := make([]time.Duration, copies)
	for i := range out {
		out[i] = k.delay
		if k.jitter > 0 {
			out[i] += time.Duration(k.rng.Int64N(int64(k.jitter) + 1))
		}
		if happens(k.faults.Reorder) {
			out[i] += k.delay + reorderDelay
		}
	}
	return out
}

// datagram is a datagram on its way to a socket, or waiting there.
type datagram struct {
	from netip.AddrPort
	data []byte
	due  time.Time
}

// PacketConn is a UDP socket. All its addresses are of type *net.UDPAddr. Writes never block, and a datagram
// for a port without a socket is lost without an error.
type PacketConn struct {
	hub         *Hub
	owner       *host
	local       netip.AddrPort
	read, write *deadline
	arrived     chan struct{} // has a token when queue has changed
	closed      chan struct{}

	// Guarded by Hub.mu.
	host  *host // host and port are the address that others see
	port  int
	queue []datagram // by due, and in the order of sending where that is equal
}

var _ net.PacketConn = (*PacketConn)(nil)

// ListenPacket opens a UDP socket on this node. It returns a *PacketConn.
func (n *Node) ListenPacket(address string) (net.PacketConn, error) {
	_, port, err := split(address)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", address, err)
	}
	n.hub.mu.Lock()
	defer n.hub.mu.Unlock()
	if n.deadLocked() {
		return nil, fmt.Errorf("listen on %s: %w", address, ErrDead)
	}
	if port == 0 {
		port = n.host.portLocked()
	}
	if n.host.sockets[port] != nil {
		return nil, fmt.Errorf("listen on %s: %w", address, syscall.EADDRINUSE)
	}
	c := &PacketConn{
		hub: n.hub, owner: n.host, host: n.host, port: port, local: netip.AddrPortFrom(n.host.ip, uint16(port)),
		read: newDeadline(), write: newDeadline(), arrived: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	n.host.sockets[port], n.host.owned[c] = c, struct{}{}
	return c, nil
}

// ResolveUDP returns the address of a port on a host. A name from SetName stands for its first host.
func (n *Node) ResolveUDP(address string) (*net.UDPAddr, error) {
	name, port, err := split(address)
	if err != nil {
		return nil, fmt.Errorf("resolve %s: %w", address, err)
	}
	n.hub.mu.Lock()
	defer n.hub.mu.Unlock()
	if hosts := n.hub.dns[name]; len(hosts) > 0 {
		name = hosts[0]
	}
	ip, err := netip.ParseAddr(name)
	switch {
	case name == "" || name == "localhost" || ip.IsLoopback() || ip.IsUnspecified():
		ip = n.host.ip
	case err != nil:
		ip = n.hub.hostLocked(name).ip
	}
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, uint16(port))), nil
}

// Rebind gives the socket a new source port, as a NAT does, and returns the address that others now see.
// Datagrams to the old address are lost. LocalAddr does not change.
func (c *PacketConn) Rebind() *net.UDPAddr {
	c.hub.mu.Lock()
	defer c.hub.mu.Unlock()
	return c.moveLocked(c.host)
}

// MoveTo is Rebind to the IP address of another host. The socket then uses the links of that host.
func (c *PacketConn) MoveTo(name string) *net.UDPAddr {
	c.hub.mu.Lock()
	defer c.hub.mu.Unlock()
	return c.moveLocked(c.hub.hostLocked(name))
}

func (c *PacketConn) moveLocked(to *host) *net.UDPAddr {
	if !isClosed(c.closed) {
		port := to.portLocked()
		delete(c.host.sockets, c.port)
		c.host, c.port, to.sockets[port] = to, port, c
		c.queue = c.queue[:c.firstAfterLocked(time.Now())] // those in flight go to the old address
	}
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(c.host.ip, uint16(c.port)))
}

// firstAfterLocked returns the index of the first datagram that arrives after t.
func (c *PacketConn) firstAfterLocked(t time.Time) int {
	i := len(c.queue)
	for i > 0 && c.queue[i-1].due.After(t) {
		i--
	}
	return i
}

// WriteTo implements net.PacketConn.
func (c *PacketConn) WriteTo(p []byte, to net.Addr) (int, error) {
	udp, ok := to.(*net.UDPAddr)
	switch {
	case isClosed(c.closed):
		return 0, c.fault("write", net.ErrClosed)
	case isClosed(c.write.wait()):
		return 0, c.fault("write", os.ErrDeadlineExceeded)
	case !ok || udp == nil:
		return 0, c.fault("write", syscall.EINVAL)
	case len(p) > maxDatagram:
		return 0, c.fault("write", syscall.EMSGSIZE)
	}
	h := c.hub
	h.mu.Lock()
	source, from := c.host, netip.AddrPortFrom(c.host.ip, uint16(c.port))
	target := h.byIP[udp.AddrPort().Addr().Unmap()]
	h.mu.Unlock()
	if target == nil {
		return len(p), nil
	}
	delays := h.link(source.name, target.name).delays(p)
	h.mu.Lock()
	defer h.mu.Unlock()
	if receiver := target.sockets[udp.Port]; receiver != nil {
		for _, d := range delays {
			receiver.enqueueLocked(datagram{from: from, data: bytes.Clone(p), due: time.Now().Add(d)})
		}
	}
	return len(p), nil
}

func (c *PacketConn) enqueueLocked(d datagram) {
	if len(c.queue) < socketQueue {
		c.queue = slices.Insert(c.queue, c.firstAfterLocked(d.due), d)
		c.signal()
	}
}

func (c *PacketConn) signal() {
	select {
	case c.arrived <- struct{}{}:
	default:
	}
}

// ReadFrom implements net.PacketConn. It truncates a datagram that is longer than p.
func (c *PacketConn) ReadFrom(p []byte) (int, net.Addr, error) {
	for {
		expired := c.read.wait()
		switch {
		case isClosed(c.closed):
			return 0, nil, c.fault("read", net.ErrClosed)
		case isClosed(expired):
			return 0, nil, c.fault("read", os.ErrDeadlineExceeded)
		}
		d, wait, ok := c.next()
		if ok {
			return copy(p, d.data), net.UDPAddrFromAddrPort(d.from), nil
		}
		var due <-chan time.Time
		if wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-c.arrived:
		case <-due:
		case <-expired:
		case <-c.closed:
		}
	}
}

// next takes the first datagram if it has arrived. Otherwise it returns how long that takes, 0 without one.
func (c *PacketConn) next() (d datagram, wait time.Duration, ok bool) {
	c.hub.mu.Lock()
	defer c.hub.mu.Unlock()
	if len(c.queue) == 0 {
		return d, 0, false
	}
	if wait = time.Until(c.queue[0].due); wait > 0 {
		return d, wait, false
	}
	d, c.queue[0] = c.queue[0], datagram{}
	if c.queue = c.queue[1:]; len(c.queue) > 0 {
		c.signal() // for another reader
	}
	return d, 0, true
}

// Close implements net.PacketConn.
func (c *PacketConn) Close() error {
	c.hub.mu.Lock()
	defer c.hub.mu.Unlock()
	if isClosed(c.closed) {
		return c.fault("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

func (c *PacketConn) closeLocked() {
	close(c.closed)
	delete(c.host.sockets, c.port)
	delete(c.owner.owned, c)
	c.queue = nil
}

// LocalAddr implements net.PacketConn.
func (c *PacketConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(c.local) }

// SetDeadline implements net.PacketConn.
func (c *PacketConn) SetDeadline(t time.Time) error {
	c.read.set(t)
	c.write.set(t)
	return nil
}

// SetReadDeadline implements net.PacketConn.
func (c *PacketConn) SetReadDeadline(t time.Time) error {
	c.read.set(t)
	return nil
}

// SetWriteDeadline implements net.PacketConn.
func (c *PacketConn) SetWriteDeadline(t time.Time) error {
	c.write.set(t)
	return nil
}

// SetReadBuffer does nothing. quic-go prints a warning about a socket that lacks it.
func (c *PacketConn) SetReadBuffer(int) error { return nil }

// SetWriteBuffer does nothing. quic-go prints a warning about a socket that lacks it.
func (c *PacketConn) SetWriteBuffer(int) error { return nil }

func (c *PacketConn) fault(op string, err error) error {
	return &net.OpError{Op: op, Net: "udp", Addr: c.LocalAddr(), Err: err}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
