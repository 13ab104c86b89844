package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// restMS is how long a member must have had free capacity before it gets a resting message.
	restMS = 1000
	// busyRestMS replaces it while only unproven members are free and another is busy, and probably healthy.
	busyRestMS = 30_000
	// maxResting bounds the failed messages in a partition's record. Beyond it, old ones are tried before new ones.
	maxResting = 1024
	// retestBacklog is the number of waiting messages above which a partition postpones its retests.
	retestBacklog = 64
)

// noteFailure records a member's report. The messages stay assigned until the member returns them.
func (sh *share) noteFailure(s *Shard, m *member, c *command.ShareSettle) {
	q := sh.declared
	if q == nil {
		return
	}
	for _, r := range m.assigned {
		for num := r.From; num <= r.To && q.DeliveryLimit != 0; num++ {
			if rangeSet(c.Suspects).contains(num) {
				q.suspects.add(num)
			}
		}
	}
	sh.setOffline(s, m)
	sh.markDirty(s)
	if m.assigned.contains(c.Failed) {
		sh.countFailure(s, c.Failed, c.Failure)
	}
}

// countFailure decides whether the failure of a message counts toward the delivery limit.
func (sh *share) countFailure(s *Shard, num uint64, f command.Failure) {
	q := sh.declared
	repeated, retested := !q.failed.add(num), q.retests.remove(num)
	proven, left := f&command.FailedProven != 0, f&command.FailedLeft != 0
	switch {
	case f&command.FailedAlone == 0:
	case proven && left:
		if repeated {
			q.retests.add(num)
		}
	case proven, retested && left:
		q.failures[num]++
	case f&command.FailedHung != 0 && uint64(len(q.failures)) < sh.box.count: // other messages can test the member
	case !sh.provenCanTake(s, num):
		q.failures[num]++
	}
}

// provenCanTake reports whether a proven member is connected that has not refused a message of this one's size.
func (sh *share) provenCanTake(s *Shard, num uint64) bool {
	msg := s.queues.message(&sh.queue, num)
	if msg == nil {
		return false
	}
	defer s.msgs.release(msg)
	size, _ := packetSize(msg)
	return slices.ContainsFunc(sh.online, func(m *member) bool { return m.proven && m.accepts(size) })
}

// requeueFailed lets a returned message rest if it has failed. It returns true if it became a dead letter instead.
func (sh *share) requeueFailed(s *Shard, num uint64) bool {
	q := sh.declared
	if q.DeliveryLimit != 0 && q.failures[num] >= q.DeliveryLimit {
		sh.deadLetter(s, num, DeadDeliveryLimit)
		return true
	}
	if q.failed.contains(num) {
		if q.resting.size() >= maxResting {
			q.resume(anyMessage)
		}
		q.resting.add(num)
	}
	return false
}

// finish records that a member has acknowledged a message. q may be nil.
func (q *declared) finish(m *member, num uint64) {
	if q != nil {
		m.proven = true
		q.forget(num)
		q.resume(func(num uint64) bool { return !q.retests.contains(num) })
	}
}

// forget removes a message from all sets. q may be nil.
func (q *declared) forget(num uint64) {
	if q != nil {
		q.suspects.remove(num)
		q.failed.remove(num)
		q.resting.remove(num)
		q.retests.remove(num)
		delete(q.failures, num)
	}
}

// resume ends the rest of one wanted message. They take turns, so that a bad one cannot starve the others.
func (q *declared) resume(wanted func(num uint64) bool) {
	for _, from := range [...]uint64{q.resumed + 1, 0} {
		for _, r := range q.resting[q.resting.find(from):] {
			for num := max(from, r.From); num <= r.To; num++ {
				if wanted(num) {
					q.resumed = num
					q.resting.remove(num)
					return
				}
			}
		}
	}
}

func anyMessage(uint64) bool { return true }

// startRetest resumes a message for a new connection. During a backlog, the messages of other partitions would
// arrive first, and a bad one would stop one worker after another without a counted failure.
func (sh *share) startRetest(m *member) {
	q := sh.declared
	backlog := sh.part.Count > 1 && sh.box.count+m.count > sh.assigned+q.resting.size()+retestBacklog
	if !m.proven && !backlog {
		q.resume(q.retests.contains)
	}
}

// planRest runs the timer while messages rest and a member has free capacity.
func (sh *share) planRest(s *Shard) {
	due := s.clock + restMS
	switch {
	case len(sh.declared.resting) == 0 || len(sh.ready) == 0:
		due = 0
	case len(sh.ready) < len(sh.online) && !slices.ContainsFunc(sh.ready, func(m *member) bool { return m.proven }):
		due = s.clock + busyRestMS
	}
	if due == sh.declared.restEnd || sh.declared.restEnd != 0 && sh.declared.restEnd < due {
		return
	}
	sh.declared.restEnd = due
	sh.schedule(s)
	sh.markDirty(s)
}

func (sh *share) endRest(s *Shard) {
	if sh.declared.restEnd = 0; len(sh.ready) > 0 {
		sh.declared.resume(anyMessage)
	}
	sh.markDirty(s)
	sh.assign(s)
}

// firstReturned returns the oldest message that has come back and does not rest.
func (sh *share) firstReturned() (uint64, bool) {
	for _, r := range sh.back {
		if q := sh.declared; q != nil && q.resting.contains(r.From) {
			r.From = q.resting[q.resting.find(r.From)].To + 1
		}
		if r.From <= r.To {
			return r.From, true
		}
	}
	return 0, false
}

// memberForFailed chooses among the members with free capacity, or returns nil if the message has not failed.
// It ignores the strategy, which might choose the same broken worker every time.
func (sh *share) memberForFailed(num uint64) *member {
	if sh.declared == nil || !sh.declared.failed.contains(num) {
		return nil
	}
	best, proven := sh.ready[0], !sh.declared.retests.contains(num)
	for _, m := range sh.ready {
		if m.proven == proven && (best.proven != proven || m.turn < best.turn) {
			best = m
		}
	}
	return best
}
