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

// tick is a Tick that is being applied, with what it may still do.
type tick struct {
	*command.Tick
	returns int // messages that members may return to shares
	trim    trimBudget
	release releaseBudget
}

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
	t := &tick{Tick: c, returns: limit, trim: trimBudget{entries: limit, bytes: trimBytes}, release: s.beginRelease(c)}
	last := s.queues.expire(s.expiryDone, s.messageNow(), limit, func(q *queue, seq uint64) int { return q.kind.onExpiry(s, seq, t) })
	if c.Rules >= 2 {
		s.expiryDone = last
	}
	s.resumeDelayed(&t.release)
	s.expireLogs()
	if s.awaitsConfirmations() {
		s.discountOverdue()
		s.resumeShares()
	}
	s.assignLeft()
	s.meetDeadlines(limit, t)
	s.expireOrigins(limit)
	s.expireReceipts(limit)
	s.sweepPublishKeys()
	s.dropped.RetainedExpired += s.retained.expire(s.messageNow(), limit)
	return command.OK
}

// meetDeadlines lets the queues act whose deadlines have passed longest ago.
func (s *Shard) meetDeadlines(limit int, t *tick) {
	var due []*queue
	for len(due) < limit {
		q := s.timers.popDue(s.clock)
		if q == nil {
			break
		}
		due = append(due, q)
	}
	slices.SortFunc(due, byNumber)
	for _, q := range due {
		if q.kind.onDeadline(s, t); !q.ended {
			q.schedule(s)
		}
	}
}

// reached reports whether a time has come. 0 never does.
func (s *Shard) reached(at int64) bool { return at != 0 && at <= s.clock }
