package qos

// Inbound holds what a client has sent with QoS 1 and 2 and the broker has not
// acknowledged: the use of the server's Receive Maximum, and the QoS 2 packet
// ids between PUBLISH and PUBCOMP, which make a repeated PUBLISH harmless.
//
// It refuses nobody for the Receive Maximum: who has sent more than that waits until the server reads on.
//
// An Inbound belongs to one network connection. The ids of a resumed session
// come in by Resume.
type Inbound struct {
	few, most int
	qos1      int                // unacknowledged QoS 1 publishes
	qos2      int                // ids below whose PUBLISH came on this connection
	bytes     int                // of their messages
	ids       map[uint16]inbound // unreleased QoS 2 ids
}

type inbound struct {
	counted     bool // in qos2
	inherited   bool // from an earlier connection
	size        int32
	fingerprint uint64 // of the message; 0 if it is unknown
}

// NewInbound returns an empty Inbound. A session may hold few QoS 2 ids open whatever their messages are, and
// more of them as long as all have at most so many bytes.
func NewInbound(few, bytes int) *Inbound { return &Inbound{few: few, most: bytes} }

// Resume loads the QoS 2 ids of a resumed session that await their PUBREL. They
// are beyond the bound of ids, if need be, and are not in flight: the
// client's own count starts anew with the connection. v5:MQTT-4.9.0-1
func (in *Inbound) Resume(pids []uint16) {
	for _, pid := range pids {
		if _, ok := in.ids[pid]; !ok {
			in.set(pid, inbound{inherited: true})
		}
	}
}

// Publish takes what an inbound PUBLISH of QoS 1 or 2 needs; size is how many bytes are kept until it is
// released. dup says that it is a QoS 2 publish whose id is not released yet: acknowledge it again, but do
// not pass it on. It fails with ErrTooManyIDs; then nothing has changed.
func (in *Inbound) Publish(qos byte, pid uint16, size int) (dup bool, err error) {
	if qos != 2 {
		in.qos1++
		return false, nil
	}
	id, held := in.ids[pid]
	if id.counted {
		return true, nil
	}
	if !held && len(in.ids) >= in.few && in.bytes+size > in.most {
		return false, ErrTooManyIDs
	}
	id.counted, id.size = true, int32(size)
	in.set(pid, id)
	in.qos2++
	in.bytes += size
	return held, nil
}

// Acked takes note of an acknowledgement that goes out: PUBACK and PUBCOMP end
// a publish and PUBCOMP frees its id; so does a PUBREC with a code of 0x80 or
// above, which ends its publish. Call it once for each; one for a QoS 2 id that
// is not held changes nothing.
func (in *Inbound) Acked(a Ack) {
	switch {
	case a.Kind == Puback:
		in.qos1 = max(0, in.qos1-1)
	case a.Kind == Pubcomp, a.Kind == Pubrec && a.Code >= 0x80:
		in.Free(a.PacketID)
	}
}

// Free forgets a QoS 2 id.
func (in *Inbound) Free(pid uint16) {
	if id := in.ids[pid]; id.counted {
		in.qos2--
		in.bytes -= int(id.size)
	}
	delete(in.ids, pid)
}

// SetFingerprint records a hash of the message for which a QoS 2 id is held.
func (in *Inbound) SetFingerprint(pid uint16, fingerprint uint64) {
	if id, held := in.ids[pid]; held {
		id.fingerprint = fingerprint
		in.ids[pid] = id
	}
}

// Fingerprint returns what SetFingerprint has recorded for a held id, or else 0.
func (in *Inbound) Fingerprint(pid uint16) uint64 { return in.ids[pid].fingerprint }

// Stored reports whether bytes are kept for an id until it is released.
func (in *Inbound) Stored(pid uint16) bool { return in.ids[pid].size > 0 }

// Inherited reports whether a QoS 2 id has been held since Resume.
func (in *Inbound) Inherited(pid uint16) bool { return in.ids[pid].inherited }

// Holds reports whether a QoS 2 id is not released yet.
func (in *Inbound) Holds(pid uint16) bool {
	_, ok := in.ids[pid]
	return ok
}

// Resumed reports whether a QoS 2 id is held from an earlier connection, and its PUBLISH has not been repeated
// on this one.
func (in *Inbound) Resumed(pid uint16) bool {
	id, held := in.ids[pid]
	return held && !id.counted
}

// InFlight returns how many publishes are not acknowledged, as the client counts them.
func (in *Inbound) InFlight() int { return in.qos1 + in.qos2 }

// set makes the map at its first use: most connections never need it.
func (in *Inbound) set(pid uint16, id inbound) {
	if in.ids == nil {
		in.ids = make(map[uint16]inbound)
	}
	in.ids[pid] = id
}
