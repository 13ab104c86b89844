package command

import "math"

// WeakNotice tells a connection which weak entries its queue has gained, so that no plain QoS 0 message passes them. It
// is no part of a log. The zero value says nothing.
type WeakNotice struct {
	// End follows the sequence of the queue's last weak entry. From is the End before this notice, or 0 if the queue had
	// no weak entry then. A connection that knows a lower End has missed a notice.
	From, End uint64
	// Sources has the Message.Source of each new entry. It is empty if the notice only reports End.
	Sources []uint32
}

// Source returns a hash (FNV-1a) of the publisher and the topic, which is the same on every node.
func (m *Message) Source() uint32 {
	const basis, prime = 2166136261, 16777619
	h := uint32(basis)
	for i := range len(m.Publisher) {
		h = (h ^ uint32(m.Publisher[i])) * prime
	}
	h *= prime // a zero byte, which neither contains
	for _, c := range m.Topic {
		h = (h ^ uint32(c)) * prime
	}
	return h
}

// Order tells whether a weak entry precedes a QoS 0 message of the same publisher that bypasses the queue. It has the whole
// epoch, because a recovery from quorum loss resets the lower half.
type Order struct{ Epoch, ViaShard uint64 }

// NewOrder returns the Order of a message. epoch is that of its connection, and viaShard counts the connection's messages
// with Message.ViaShard, up to and including this one.
func NewOrder(epoch, viaShard uint64) Order { return Order{epoch, viaShard} }

// WillOrder returns the Order of a connection's will, which follows all its messages.
func WillOrder(epoch uint64) Order { return Order{epoch, math.MaxUint64} }

// IsZero reports whether the place of the message is unknown.
func (o Order) IsZero() bool { return o == Order{} }

// After reports whether o is later than other.
func (o Order) After(other Order) bool {
	return o.Epoch > other.Epoch || o.Epoch == other.Epoch && o.ViaShard > other.ViaShard
}
