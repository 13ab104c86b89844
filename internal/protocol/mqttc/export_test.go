package mqttc

import "slices"

// Received returns the QoS 2 packet ids that await PUBREL, ascending.
func (s *Session) Received() []uint16 {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := make([]uint16, 0, len(s.received))
	for id := range s.received {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}
