package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// controlQueue pauses or resumes a partition of a declared queue, or ends its retry delays and returns their number.
func (s *Shard) controlQueue(c *command.Queue) (n uint64, _ command.ResultCode) {
	sh := s.findShare(c.Tenant, c.Key)
	if sh == nil || sh.declared == nil || sh.sid != c.Inbox {
		return 0, command.NoMatch
	}
	q := sh.declared
	if c.Op == command.QueueRetryNow {
		for i := range q.retries {
			if r := &q.retries[i]; r.due != 0 {
				r.due = s.clock
				n++
			}
		}
		if f := q.shelf; f != nil {
			n, f.round, f.wakeAt = n+f.count, f.round+1, 0
		}
		sh.endDelays(s)
		sh.schedule(s)
		return n, command.OK
	}
	q.pausedByOperator = c.Op == command.QueuePause
	for _, m := range sh.members {
		sh.updateReady(m)
	}
	sh.markDirty(s)
	sh.assign(s)
	return 0, command.OK
}
