package state_test

import (
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func (m *model) receive(c *command.Receive) command.Result {
	s, code := m.get(c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	var fingerprint uint64
	if m.set.FeatureLevel >= 19 {
		fingerprint = c.Fingerprint
	}
	if i := slices.IndexFunc(s.inbound, func(in mInbound) bool { return in.pid == c.PacketID }); i >= 0 {
		if held := s.inbound[i].fingerprint; held == fingerprint || held == 0 || fingerprint == 0 {
			return command.Result{Code: command.Duplicate, Gate: s.inbound[i].origin}
		}
		s.inbound = slices.Delete(s.inbound, i, i+1)
	}
	m.received++
	received := m.message(c.Message)
	if received.Retain && m.set.FeatureLevel >= 26 { // it fences the earlier connections
		received.encoded = command.AppendWillEpoch(slices.Clone(received.encoded), s.epoch-1)
	}
	s.inbound = append(s.inbound, mInbound{order: m.received, pid: c.PacketID, fingerprint: fingerprint, m: received})
	m.originateStored()
	return command.Result{Code: command.OK, Gate: s.inbound[len(s.inbound)-1].origin}
}

func (m *model) release(c *command.Release) command.Result {
	s, code := m.get(c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	i := slices.IndexFunc(s.inbound, func(in mInbound) bool { return in.pid == c.PacketID })
	if i < 0 {
		return command.Result{Code: command.UnknownPacket}
	}
	res, in := command.Result{Code: command.OK}, &s.inbound[i]
	m.originateInbound(s.key, in)
	if c.Gate && in.m.Retain && slices.ContainsFunc(m.origins, func(o mOrigin) bool { return o.seq == in.origin }) {
		res.Gate = in.origin
	}
	s.inbound = slices.Delete(s.inbound, i, i+1)
	return res
}

func (m *model) originateInbound(key command.SessionKey, in *mInbound) {
	if in.origin == 0 {
		m.originate(key, in.m, false)
		in.origin = m.origins[len(m.origins)-1].seq
	}
}

func (m *model) originateStored() {
	if !m.set.Guarantees {
		return
	}
	byOrder := map[uint64]func(){}
	for _, s := range m.sess {
		for i := range s.inbound {
			byOrder[s.inbound[i].order] = func() { m.originateInbound(s.key, &s.inbound[i]) }
		}
	}
	for _, order := range slices.Sorted(maps.Keys(byOrder)) {
		byOrder[order]()
	}
}
