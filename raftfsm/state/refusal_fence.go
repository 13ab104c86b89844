package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// refusesInOrder reports whether a message is refused, because it exceeds a limit or follows one that did. Before
// MQTT 5 the client resends a refused message, and those that were already in the lane must not overtake it (I4).
func (s *Shard) refusesInOrder(p *command.Publish, m *command.Message, exceeds bool) bool {
	if p.Flags&command.StopAtRefusal == 0 || p.Epoch == 0 || !s.stopsAtRefusal() {
		return exceeds
	}
	fence := command.SessionKey{Tenant: p.Tenant, ClientID: m.Publisher + "\xfe"} // 0xFE occurs in no client ID
	if exceeds {
		s.retained.takeAuthor(fence, p.Epoch, s.clock)
		return true
	}
	a := s.retained.authors.byKey[fence]
	return a != nil && p.Epoch <= a.epoch
}
