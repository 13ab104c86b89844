package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// This file has the rules of declared queues below feature level 20, which stored logs still need. They must not change.
// A failure counted only for a message that was alone in flight, and only if its connection was not itself suspected.

// legacyFailures is a partition's state under those rules. Its sets have only messages that are in the queue.
type legacyFailures struct {
	suspects rangeSet          // they must be alone in flight
	failed   rangeSet          // they pause whenever they come back
	paused   rangeSet          // they are in share.back, but are not assigned
	retests  rangeSet          // they pause until a member connects, to be its first message
	failures map[uint64]uint32 // those that count toward the delivery limit
	resumed  uint64            // the message whose pause ended last
}

// legacyWatch is a member's state under those rules.
type legacyWatch struct {
	timed   uint64 // the oldest entry that has a timeout, or 0
	overdue bool   // the gateway was asked to close the connection
	renewed bool   // a new connection has moved the deadline
	proven  bool   // the connection has acknowledged a shared message
}

// isLegacy reports whether a partition follows those rules. A restore can bring new records before the shard has its feature level.
func (q *declared) isLegacy(s *Shard) bool { return !s.hasWorkQueues() && q.isEmpty() }

// upgradeFailures turns counted failures into attempts. It runs on first use, because a restore can bring old records
// at any time.
func (sh *share) upgradeFailures(s *Shard) {
	q := sh.declared
	if len(q.failed)+len(q.suspects) == 0 {
		return
	}
	for num, failures := range q.failures {
		q.retryOf(num).attempts = failures
	}
	q.legacyFailures = legacyFailures{failures: make(map[uint64]uint32)}
	sh.markDirty(s)
}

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
	if q == nil || !q.isLegacy(s) { // the member's shard may get the feature level later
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
		sh.deadLetter(s, num, command.DeadLetter{Reason: uint32(DeadDeliveryLimit)})
		return true
	}
	if q.failed.contains(num) {
		if q.paused.size() >= maxResting {
			q.resume(anyMessage)
		}
		q.paused.add(num)
	}
	return false
}

// legacyFinish ends one pause, because a member has acknowledged a message.
func (q *declared) legacyFinish() {
	q.resume(func(num uint64) bool { return !q.retests.contains(num) })
}

// forget removes a message from all sets.
func (q *legacyFailures) forget(num uint64) {
	q.suspects.remove(num)
	q.failed.remove(num)
	q.paused.remove(num)
	q.retests.remove(num)
	delete(q.failures, num)
}

// resume ends the rest of one wanted message. They take turns, so that a bad one cannot starve the others.
func (q *declared) resume(wanted func(num uint64) bool) {
	for _, from := range [...]uint64{q.resumed + 1, 0} {
		for _, r := range q.paused[q.paused.find(from):] {
			for num := max(from, r.From); num <= r.To; num++ {
				if wanted(num) {
					q.resumed = num
					q.paused.remove(num)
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
	backlog := sh.part.Count > 1 && sh.box.count+m.count > sh.assigned+q.paused.size()+retestBacklog
	if !m.proven && !backlog {
		q.resume(q.retests.contains)
	}
}

// planRest runs the timer while messages rest and a member has free capacity.
func (sh *share) planRest(s *Shard) {
	due := s.clock + restMS
	switch {
	case len(sh.declared.paused) == 0 || len(sh.ready) == 0:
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
		if q := sh.declared; q != nil && q.paused.contains(r.From) {
			r.From = q.paused[q.paused.find(r.From)].To + 1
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

func isTimed(h *hold, it held) bool { return h.options.AckTimeoutS != 0 && it.movable() }

// legacyDeadline runs one timer, for the oldest entry that has a timeout.
func (ss *session) legacyDeadline(s *Shard) {
	b, w := ss.box, ss.box.watch
	timed, due := uint64(0), int64(0)
	for i := range b.holds {
		h := &b.holds[i]
		first := h.items[0]
		if h.options.AckTimeoutS != 0 && (timed == 0 || first.seq < timed) {
			timed, due = first.seq, s.clock+int64(h.options.AckTimeoutS)*1000
		}
	}
	if timed != w.timed || timed == 0 {
		w.timed, w.due, w.overdue, w.renewed = timed, due, false, false
		ss.schedule(s)
	}
}

// legacyRestart gives a new connection the whole timeout, but only once for a message. Otherwise a worker that keeps
// reconnecting would hold its messages forever.
func (ss *session) legacyRestart(s *Shard) {
	w := ss.box.watch
	if !w.renewed || w.overdue || w.due == 0 { // a QoS 2 entry stays after its timeout
		w.timed = 0
	}
	ss.rewatch(s)
	w.renewed, w.proven = true, false
}

// legacyProgress follows an Ack. A client that works through earlier entries has not reached the timed one yet.
func (ss *session) legacyProgress(s *Shard, a *command.Ack) {
	w := ss.box.watch
	if len(a.Done) > 0 && a.Done[0].From < w.timed || len(a.Received) > 0 && a.Received[0].From < w.timed {
		w.timed = 0
	}
	w.proven = w.proven || len(s.settles) > 0
	ss.rewatch(s)
}

func (ss *session) legacyTimeOut(s *Shard) {
	if w := ss.box.watch; ss.owner != nil {
		w.overdue = true
		ss.kickOverdue(s)
	} else {
		ss.giveBackTelling(s, isTimed)
		w.due = 0
	}
}

// failure classifies the end of a connection. It returns false if the client is not at fault.
func (w *watch) failure(cause string) (f command.Failure, failed bool) {
	if w.proven {
		f = command.FailedProven
	}
	if cause == "client" {
		f |= command.FailedLeft
	}
	switch cause {
	case "client", "protocol", reasonNetwork: // many workers send DISCONNECT while they exit on an error
		return f, true
	case "keep_alive", "slow":
		return f | command.FailedHung, true
	}
	return f | command.FailedHung, cause == causeAckTimeout && w.overdue
}

// legacyReport tells the queues which messages were in flight when a connection failed. It returns the failed
// message at once, and after a timeout all that have one. A persistent session keeps the others for its client.
func (ss *session) legacyReport(s *Shard, d *command.Disconnect) {
	b := ss.box
	failure, failed := b.watch.failure(d.Cause)
	if !failed {
		return
	}
	blamed := s.queues.next(&ss.queue, 0)
	if s.queues.next(&ss.queue, blamed+1) > d.SentTo {
		failure |= command.FailedAlone
	}
	if blamed > d.SentTo || failure&(command.FailedAlone|command.FailedHung) == 0 {
		blamed = 0
	}
	for i := range b.holds {
		h := &b.holds[i]
		c := command.ShareSettle{Filter: h.filter, Member: ss.key, Share: h.share, Failure: failure}
		for _, it := range h.items {
			if it.seq > d.SentTo || it.qos != 1 || !h.options.Watched() {
				continue
			}
			(*rangeSet)(&c.Suspects).add(it.num)
			if it.seq == blamed {
				c.Failed = it.num
			} else if h.options.DeliveryLimit != 0 {
				b.watch.suspects.add(it.seq)
			}
		}
		if len(c.Suspects) > 0 {
			s.originateCommand(ss.key.Tenant, h.filter, command.AppendShareSettle(nil, &c), nil)
		}
	}
	ss.giveBack(s, func(h *hold, it held) bool {
		return it.seq == blamed && h.options.Watched() && it.movable() || d.Cause == causeAckTimeout && isTimed(h, it)
	})
}
