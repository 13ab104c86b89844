package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// restoreClock sets the clock of a shard that has just read a backup. own is its clock from before. pause is the
// time that must not count for clients, and jump the part of the step that may not have passed at all.
func (s *Shard) restoreClock(c *command.Restore, own int64) (pause, jump int64) {
	was := s.clock
	if c.At == 0 { // below feature level 19
		s.clock = max(own, was)
		return s.clock - was, s.clock - was
	}
	s.clock = own // for a shard that had applied nothing
	if len(c.Meta) > 0 && was != 0 {
		pause = max(0, c.At-c.BackupAt)
		s.clock = max(was, c.BackupClock) + pause
	}
	if s.messageTime != 0 {
		s.messageTime += s.clock - was
	}
	s.nodeClocks = "" // they belong to another cluster
	s.restore.clockStopped, s.expiredAt = true, 0
	return pause, 0
}

// ClockStopped reports whether the shard ignores the time of its entries, because a restore has set its clock and
// has not opened it yet. The clock may have gone back, so the proposer must continue from Clock. Only the goroutine
// that applies entries may call it.
func (s *Shard) ClockStopped() bool { return s.restore != nil && s.restore.clockStopped }

// restoreLag updates how far a restored session believes the shard's clock to be behind the wall clock at.
func (s *Shard) restoreLag(ss *session, at, pause int64) {
	if w := ss.will; w != nil {
		if w.lag = max(0, w.lag-pause); at != 0 {
			w.lag = max(0, at-s.clock)
		}
	}
	if sn := ss.sn; sn != nil {
		if sn.lag = max(0, sn.lag-pause); at != 0 {
			sn.lag = at - s.clock
		}
	}
}
