package session

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// WakeIfBehind is like Wake, but leaves the pump alone if the connection has fetched all entries before the sequence end.
// weak is the shard's notice of weak entries, which a backend must pass on whenever it has one. broadcast means that
// many sessions have got the new entries, so that their connections take turns.
func (s *Server) WakeIfBehind(ref command.SessionRef, end uint64, weak command.WeakNotice, broadcast bool) {
	if c := s.reg.toWake(ref); c != nil {
		c.scheduler.noteWeak(weak, end, broadcast)
	}
}
