package state

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// fingerprintTag precedes the fingerprint in the record of a packet ID. No encoded message begins with it.
const fingerprintTag = 0

// inbound is the packet id of a QoS 2 publish that waits for its PUBREL. A session keeps them in the order of
// their arrival.
type inbound struct {
	pid     uint16
	inStore bool
	order   uint64 // shard-wide, keeps the order across restarts
	// Either origin is the sequence number under which the message was originated, or, below feature level 14
	// and after an import, msg is the message that is still to be originated.
	origin uint64
	msg    *message
	// fingerprint is 0 for an ID that was recorded without one. Every message then counts as its retransmission.
	fingerprint uint64
}

// applyReceive originates an inbound QoS 2 message and records its packet id (I2, I19).
func (s *Shard) applyReceive(c *command.Receive) command.Result {
	m := &s.cmd.message
	err := m.Decode(c.Message)
	raw, large, here := s.embody(m, c.Message) // first, because an unclaimed upload would leak
	if !here {
		return command.Result{Code: command.BodyGone}
	}
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	if !s.keepsFingerprints() || !s.routesAtReceive() {
		c.Fingerprint, c.Follows = 0, 0
	}
	if i := ss.findInbound(c.PacketID); i >= 0 {
		if held := &ss.inbound[i]; held.fingerprint == c.Fingerprint || held.fingerprint == 0 || c.Fingerprint == 0 {
			return command.Result{Code: command.Duplicate, Gate: held.origin}
		}
		s.freePacketID(ss, i) // also if the new message is refused, which the next Follows must see
	}
	if err != nil || c.PacketID == 0 || len(m.Topic) == 0 || bytes.IndexByte(m.Topic, 0) >= 0 {
		return command.Result{Code: command.Invalid}
	}
	if s.routesAtReceive() && s.origins.fullFor(m) || c.Follows != 0 && ss.findInbound(c.Follows) < 0 {
		return command.Result{Code: command.Full}
	}
	if c.Streamed && router.IsDelayed(m.Topic) {
		m.HasExpiry = false // the interval stays in raw, and starts when the message is due
	}
	raw = s.stampReceived(ss, m, raw)
	in := s.holdInbound(ss, inbound{pid: c.PacketID, msg: s.msgs.create(raw, s.expiryOf(m), large), fingerprint: c.Fingerprint})
	if s.routesAtReceive() {
		if s.originateInbound(ss, &in); c.Streamed {
			s.flagOrigin(s.origins.pending(in.origin), command.Streamed)
		}
	}
	ss.inbound = append(ss.inbound, in)
	ss.markDirty(s)
	return command.Result{Code: command.OK, Gate: in.origin}
}

// holdInbound adds a packet ID and its message to the digest and the counts. The caller puts the result on the list.
func (s *Shard) holdInbound(ss *session, in inbound) inbound {
	s.lastOrder++
	in.order = s.lastOrder
	s.msgs.holdBody(in.msg.large)
	in.msg.refs++
	s.inboundCount++
	ss.tenant.inboxBytes += in.msg.size()
	s.sum.add(in.hash(ss.sid))
	return in
}

func (s *Shard) routesAtReceive() bool {
	return s.settings.Guarantees && !planted("qos2-routed-at-release")
}

// applyRelease frees a packet id.
func (s *Shard) applyRelease(c *command.Release) command.Result {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	i := ss.findInbound(c.PacketID)
	if i < 0 {
		return command.Result{Code: command.UnknownPacket}
	}
	r, in := command.Result{Code: command.OK}, &ss.inbound[i]
	s.originateInbound(ss, in)
	if o := s.origins.pending(in.origin); c.Gate && o != nil && o.retains() {
		r.Gate = in.origin // its PUBREC was sent below feature level 14, and has not waited for it
	}
	s.freePacketID(ss, i)
	return r
}

// freePacketID removes the i-th packet ID of a session. Its message must have been originated.
func (s *Shard) freePacketID(ss *session, i int) {
	s.dropInbound(ss, &ss.inbound[i])
	ss.inbound = slices.Delete(ss.inbound, i, i+1)
	if len(ss.inbound) == 0 {
		ss.inbound = nil
	}
	ss.markDirty(s)
}

// releaseAll frees all packet ids of a session. Messages that are still stored are originated, because a PUBREC
// has acknowledged them (I1).
func (s *Shard) releaseAll(ss *session) {
	for i := range ss.inbound {
		s.originateInbound(ss, &ss.inbound[i])
		s.dropInbound(ss, &ss.inbound[i])
	}
	ss.inbound = nil
}

// forgetPacketIDs frees the packet ids of all sessions after a restore or a recovery. A client may have completed
// them in the history that was lost, and its next message with such an id must not count as a duplicate. The
// DUP flag cannot tell the two apart, because the first attempt to send a new message may have failed.
func (s *Shard) forgetPacketIDs() {
	if planted("restore-keeps-packet-ids") {
		return
	}
	for _, ss := range s.sessionsByNumber() {
		s.releaseAll(ss)
	}
}

// originateStored originates the messages that were stored below feature level 14, in the order of their
// arrival, so that no newer message overtakes them.
func (s *Shard) originateStored() {
	if !s.routesAtReceive() || s.inboundCount == 0 {
		return
	}
	type stored struct {
		ss *session
		in *inbound
	}
	var all []stored
	for _, chunk := range s.sessions.chunks {
		for _, ss := range chunk {
			for i := range ss.inbound {
				if in := &ss.inbound[i]; in.msg != nil && !ss.holdsImported() {
					all = append(all, stored{ss, in})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b stored) int { return cmp.Compare(a.in.order, b.in.order) })
	for _, m := range all {
		s.originateInbound(m.ss, m.in)
		m.ss.markDirty(s)
	}
}

// originateInbound originates the message of a packet id, if it is still stored there.
func (s *Shard) originateInbound(ss *session, in *inbound) {
	if in.msg == nil {
		return
	}
	s.originate(ss, in.msg, false)
	if planted("released-twice") {
		s.originate(ss, in.msg, false)
	}
	s.dropInbound(ss, in)
	*in = inbound{pid: in.pid, order: in.order, origin: s.lastOrigin, fingerprint: in.fingerprint}
	s.inboundCount++
	s.sum.add(in.hash(ss.sid))
}

// dropInbound removes a packet id from the digest, the counts and the store. The caller takes it off the list.
func (s *Shard) dropInbound(ss *session, in *inbound) {
	s.sum.sub(in.hash(ss.sid))
	s.inboundCount--
	if in.inStore {
		s.ops.delete(keyU64s(nil, keyInbound, ss.sid, uint64(in.pid)))
	}
	if in.msg != nil {
		ss.tenant.inboxBytes -= in.msg.size()
		s.msgs.letBody(in.msg.large)
		s.msgs.release(in.msg)
	}
}

func (ss *session) findInbound(pid uint16) int {
	return slices.IndexFunc(ss.inbound, func(in inbound) bool { return in.pid == pid })
}

func (in *inbound) hash(sid uint64) uint64 {
	h := fold(fold(fold(keyInbound, sid), uint64(in.pid)), in.order)
	if in.fingerprint != 0 {
		h = fold(h, in.fingerprint)
	}
	if in.msg == nil {
		return fold(h, in.origin)
	}
	return fold(h, in.msg.hash)
}

// append writes the record: the order, followed either by the origin sequence and an optional fingerprint, or by
// the expiry, an optional fingerprint and the message.
func (in *inbound) append(dst []byte) []byte {
	dst = putUvarint(dst, in.order)
	if in.msg == nil {
		return putFingerprint(putUvarint(dst, in.origin), in.fingerprint)
	}
	return append(putFingerprint(putUvarint(dst, uint64(in.msg.expiresAt)), in.fingerprint), in.msg.body...)
}

func putFingerprint(dst []byte, fingerprint uint64) []byte {
	if fingerprint == 0 {
		return dst
	}
	return binary.BigEndian.AppendUint64(append(dst, fingerprintTag), fingerprint)
}
