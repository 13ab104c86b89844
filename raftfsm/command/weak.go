package command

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
