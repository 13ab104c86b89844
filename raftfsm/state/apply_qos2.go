package state

import (
	"bytes"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// applyReceive stores an inbound QoS 2 message under its packet id (I2, I19).
func (s *Shard) applyReceive(c *command.Receive) command.ResultCode {
	m := &s.cmd.message
	err := m.Decode(c.Message)
	raw, large, here := s.embody(m, c.Message) // first: what no message takes would stay
	if !here {
		return command.BodyGone
	}
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return code
	}
	if ss.findInbound(c.PacketID) >= 0 {
		return command.Duplicate
	}
	if err != nil || c.PacketID == 0 || len(m.Topic) == 0 || bytes.IndexByte(m.Topic, 0) >= 0 {
		return command.Invalid
	}
	s.lastOrder++
	in := inbound{pid: c.PacketID, order: s.lastOrder, msg: s.newMessage(raw, s.expiryOf(m))}
	in.msg.large = large
	s.holdBody(large)
	in.msg.refs++
	ss.inbound = append(ss.inbound, in)
	s.inboundCount++
	ss.tenant.inboxBytes += in.msg.size()
	s.sum.add(in.hash(ss.sid))
	s.markDirty(ss)
	return command.OK
}

// applyRelease turns a stored message into an originated one.
func (s *Shard) applyRelease(c *command.Release) command.Result {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	i := ss.findInbound(c.PacketID)
	if i < 0 {
		return command.Result{Code: command.UnknownPacket}
	}
	r := command.Result{Code: command.OK}
	if retained := s.releaseInbound(ss, &ss.inbound[i]); retained && c.Gate {
		r.Gate = s.lastOrigin
	}
	ss.inbound = slices.Delete(ss.inbound, i, i+1)
	if len(ss.inbound) == 0 {
		ss.inbound = nil
	}
	s.markDirty(ss)
	return r
}

// releaseAll releases what a session that ends has not.
func (s *Shard) releaseAll(ss *session) {
	for i := range ss.inbound {
		s.releaseInbound(ss, &ss.inbound[i])
	}
	ss.inbound = nil
}

// releaseInbound moves the message over, and tells whether it is to be retained; the caller takes it off the
// list.
func (s *Shard) releaseInbound(ss *session, in *inbound) (retained bool) {
	s.sum.sub(in.hash(ss.sid))
	s.inboundCount--
	ss.tenant.inboxBytes -= in.msg.size()
	if in.inStore {
		s.ops.delete(keyU64s(nil, keyInbound, ss.sid, uint64(in.pid)))
	}
	retained = s.originate(ss, in.msg, false)
	if planted("released-twice") {
		s.originate(ss, in.msg, false)
	}
	s.letBody(in.msg.large)
	s.release(in.msg)
	return retained
}

func (ss *session) findInbound(pid uint16) int {
	return slices.IndexFunc(ss.inbound, func(in inbound) bool { return in.pid == pid })
}

func (in *inbound) hash(sid uint64) uint64 {
	return fold(fold(fold(fold(keyInbound, sid), uint64(in.pid)), in.order), in.msg.hash)
}
