package sn

import (
	"errors"
	"math"
	"net"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// peer is the place from which a device sends, and to which the gateway answers.
type peer struct {
	link      datagram.Link
	node      string // the wireless node ID, which may be empty
	forwarded bool   // the link leads to a forwarder
}

// peerKey identifies a peer in maps.
type peerKey struct {
	link      datagram.Key
	node      string
	forwarded bool
}

func (p peer) key() peerKey { return peerKey{link: p.link.Key(), node: p.node, forwarded: p.forwarded} }

// plain reports whether the peer's source address could be forged.
func (p peer) plain() bool { return p.link.Transport() == datagram.TransportPlain }

func (p peer) encode(packet mqttsn.Packet) ([]byte, error) {
	if p.forwarded {
		packet = &mqttsn.Encapsulated{NodeID: []byte(p.node), Packet: packet}
	}
	return mqttsn.Encode(packet)
}

// send sends a packet, and returns false if the link has ended. Any other failure is the same as a loss in the
// network, which the protocol must survive anyway.
func (p peer) send(packet mqttsn.Packet) bool {
	data, err := p.encode(packet)
	if err == nil {
		err = p.link.Send(data)
	}
	return !errors.Is(err, datagram.ErrClosed) && !errors.Is(err, net.ErrClosed)
}

// The sizes of packets without their data or topic name, and with a length field of one byte.
const (
	publishHeader     = 7
	registerHeader    = 6
	encapsulateHeader = 3
)

// room returns how many bytes can follow a packet's header in a datagram of at most limit bytes.
func (p peer) room(header, limit int) int {
	limit -= p.link.Overhead()
	if p.forwarded {
		limit -= encapsulateHeader + len(p.node)
	}
	if limit > math.MaxUint8 { // a longer packet has a length field of three bytes
		limit = max(min(limit, mqttsn.MaxPacket)-2, math.MaxUint8)
	}
	return limit - header
}
