package quicport

import (
	"encoding/binary"
	"net"
	"os"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// Reasons in flotilla_datagrams_dropped_total.
const (
	dropMalformed = "malformed"          // not QUIC, or too short to open a connection
	dropUnknown   = "unknown_connection" // its connection ID is not from this listener
	dropEarlyData = "early_data"         // a 0-RTT packet
	dropRetry     = "retry"              // answered with a Retry, because many handshakes are pending
)

// The first bytes of a QUIC packet (RFC 9000, section 17).
const (
	longHeader  = 0x80
	fixedBit    = 0x40
	typeBits    = 0x30
	typeInitial = 0x00
	typeZeroRTT = 0x10
	// longIDAt is the offset of the destination connection ID in a long header. Its length precedes it.
	longIDAt = 6
	// minInitial is the size to which a client must pad its first datagrams.
	minInitial = 1200
	// minFirstID is the shortest destination connection ID that a client may choose.
	minFirstID = 8
	maxID      = 20
)

// filter drops and counts the datagrams that can belong to no connection. quic-go would not count them, and would
// answer some with a stateless reset.
type filter struct {
	base *transport.PacketPort
	ids  *connectionIDs
}

// wrap returns the socket that quic-go reads.
func (f filter) wrap(socket net.PacketConn) net.PacketConn {
	if udp, ok := socket.(*net.UDPConn); ok {
		return &filteredUDP{UDPConn: udp, filter: f, batch: ipv4.NewPacketConn(udp)}
	}
	return &filteredConn{PacketConn: socket, filter: f}
}

func (f filter) passes(datagram []byte, from net.Addr) bool {
	reason := transport.DropNetwork
	if peer, _ := transport.AddrPort(from); f.base.Allows(peer.Addr()) {
		reason = f.dropReason(datagram)
	}
	if reason != "" {
		f.base.Drop(reason)
	}
	return reason == ""
}

// dropReason returns "" for a datagram that quic-go must see.
func (f filter) dropReason(b []byte) string {
	if len(b) <= longIDAt || b[0]&(longHeader|fixedBit) == 0 {
		return dropMalformed
	}
	if b[0]&longHeader == 0 {
		if f.ids.issued(b[1:]) {
			return ""
		}
		return dropUnknown
	}
	version, idSize := quic.Version(binary.BigEndian.Uint32(b[1:])), b[longIDAt-1]
	switch {
	case version != quic.Version1 && version != 0 && len(b) >= minInitial:
		return "" // the answer lists the supported version, and is shorter
	case version != quic.Version1, b[0]&fixedBit == 0:
		return dropMalformed
	case b[0]&typeBits == typeZeroRTT:
		return dropEarlyData
	case idSize == idLength && f.ids.issued(b[longIDAt:]):
		return ""
	case b[0]&typeBits != typeInitial:
		return dropUnknown
	case len(b) < minInitial, idSize < minFirstID, idSize > maxID:
		return dropMalformed
	}
	return ""
}

func (f filter) readFrom(socket net.PacketConn, b []byte) (int, net.Addr, error) {
	for {
		n, from, err := socket.ReadFrom(b)
		if err != nil || f.passes(b[:n], from) {
			return n, from, err
		}
	}
}

// filteredConn is a socket of a simulated network behind a filter.
type filteredConn struct {
	net.PacketConn
	filter filter
}

func (c *filteredConn) ReadFrom(b []byte) (int, net.Addr, error) {
	return c.filter.readFrom(c.PacketConn, b)
}

// filteredUDP is a real socket behind a filter. It keeps the methods with which quic-go reads in batches, offloads
// segmentation, and replies from the address that the client has dialed.
type filteredUDP struct {
	*net.UDPConn
	filter filter
	batch  *ipv4.PacketConn
}

func (c *filteredUDP) ReadFrom(b []byte) (int, net.Addr, error) {
	return c.filter.readFrom(c.UDPConn, b)
}

// ReadBatch empties the dropped datagrams, which quic-go then ignores.
func (c *filteredUDP) ReadBatch(messages []ipv4.Message, flags int) (int, error) {
	n, err := c.batch.ReadBatch(messages, flags)
	for i := range max(n, 0) {
		if m := &messages[i]; !c.filter.passes(m.Buffers[0][:m.N], m.Addr) {
			m.N = 0
		}
	}
	return n, err
}

// silenceLibrary keeps quic-go from printing a warning about small socket buffers to stderr, past the logger.
// transport.PacketPort logs that itself. The environment variable is the library's only switch.
func silenceLibrary() {
	const name = "QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING"
	if os.Getenv(name) == "" {
		_ = os.Setenv(name, "true") // it fails only for an invalid name
	}
}
