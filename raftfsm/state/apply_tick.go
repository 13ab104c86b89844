package state

import (
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxTickItems is how many things of each kind (entries, sessions, originated and
// retained messages) one Tick handles. More of them are due at once for the next
// one: 10,000 are some tens of milliseconds. It is part of what machines agree on.
const maxTickItems = 10000

// applyTick lets time act on what is due (I12, I15). What is handled, and in which
// order, follows from the logical state alone, not from what is hot.
func (s *Shard) applyTick(c *command.Tick) command.ResultCode {
	if s.restore != nil {
		return command.OK // nothing of it counts yet
	}
	limit := s.tickItems
	if c.Rules < 2 {
		limit = math.MaxInt
	}
	s.expiredAt = s.clock
	s.expireEntries(limit, c.Rules)
	s.expireLogs()
	s.assignLeft()
	s.expireSessions(limit, c)
	s.expireOrigins(limit)
	s.dropped.RetainedExpired += s.retained.expire(s.clock, limit)
	return command.OK
}

// expireSessions ends sessions and kept queues, fires wills and takes from members of shares what they have
// kept for too long, those that are due longest first.
func (s *Shard) expireSessions(limit int, c *command.Tick) {
	var due []*session
	for len(due) < limit {
		ss := s.timers.popDue(s.clock)
		if ss == nil {
			break
		}
		due = append(due, ss)
	}
	slices.SortFunc(due, compareSID)
	returned, trim := 0, trimBudget{entries: limit, bytes: trimBytes}
	for _, ss := range due {
		trim.entries -= s.expireIDs(ss, trim.entries)
		if ss.isStream() {
			s.trimStream(ss, &trim)
			continue
		}
		if ss.share != nil && ss.share.queue != nil {
			if ss.returnAt != 0 && ss.returnAt <= s.clock {
				s.endRest(ss)
			}
			s.updateLife(ss)
			continue
		}
		if ss.share != nil { // a kept queue has no other timer
			s.endShare(ss)
			continue
		}
		if ss.expiresAt != 0 && ss.expiresAt <= s.clock {
			if c.Rules >= 2 {
				s.sessionsExpired++
			}
			s.endSession(ss)
			continue
		}
		if ss.asleep() && ss.sn.sleepUntil <= s.clock {
			s.oversleep(ss, c.At)
		}
		if w := ss.will; w != nil && w.dueAt != 0 && w.dueAt <= s.clock {
			s.fireWill(ss)
		}
		if ss.returnAt != 0 && ss.returnAt <= s.clock && returned < limit { // else the next Tick does it
			returned += s.returnHeld(ss)
		}
		if due := ss.ackDue(); due != 0 && due <= s.clock && returned < limit {
			returned += s.timeOut(ss)
		}
		s.updateLife(ss)
	}
}

// expireEntries lets each queue handle its expired entries.
func (s *Shard) expireEntries(limit int, rules uint32) {
	maxBacklog := s.delayedLimit()
	last := s.queues.expire(s.expiryDone, s.clock, limit, func(q *queue, seq uint64) int {
		if q.isDelayed() && s.origins.bytes >= maxBacklog {
			return 0
		}
		if q.share != nil && !q.isStream() {
			return 1 + s.expireWaiting(q, seq)
		}
		s.expireEntry(q, seq, rules)
		return 1
	})
	if rules >= 2 {
		s.expiryDone = last
	}
}
