package session

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// WakeIfBehind is like Wake, but does nothing if the connection has fetched all entries before the sequence end.
func (s *Server) WakeIfBehind(ref command.SessionRef, end uint64) {
	c := s.reg.find(ref.SessionKey)
	if c == nil || c.params.ref.Epoch != ref.Epoch {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scheduler.inbox.cursor < end {
		c.scheduler.wakeLocked()
	}
}
