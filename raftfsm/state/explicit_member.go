package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// This file is a worker's side of queues with explicit answers. A PUBACK removes a job's entry from the session queue,
// which frees its packet ID, but the job stays in its hold until it is answered, times out or loses its connection.

// levelAnswerExtend is the feature level from which a shard accepts command.AnswerExtend.
const levelAnswerExtend = 26

// applyAnswer finishes a job, returns it to its queue, or moves its timeout.
func (s *Shard) applyAnswer(c *command.Answer) command.ResultCode {
	ss, code := s.current(&c.Ref)
	switch {
	case code != command.OK:
		return code
	case c.Verb < command.AnswerDone || c.Verb > command.AnswerExtend || len(c.Reason) > command.MaxReasonBytes,
		c.Verb == command.AnswerExtend && s.settings.FeatureLevel < levelAnswerExtend:
		return command.Invalid
	case ss.box == nil || ss.box.watch == nil:
		return command.NoMatch
	case c.Verb == command.AnswerOverdue:
		s.applyAck(&command.Ack{Ref: c.Ref, SentTo: c.Seq})
		ss.returnOverdue(s)
		return command.OK
	}
	h, at := ss.box.findHeld(c.Seq)
	if h == nil || !h.options.ExplicitAck {
		return command.NoMatch
	}
	if c.Verb != command.AnswerWorking && c.Verb != command.AnswerExtend {
		ss.box.abandon(h.items[at])
	}
	answered := func(_ *hold, it held) bool { return it.seq == c.Seq }
	switch c.Verb {
	case command.AnswerDone:
		ss.finishJob(s, h, at)
	case command.AnswerRetry:
		ss.removeHeld(s, returnReason{failure: command.FailedRetry, delayMS: c.DelayMS}, answered)
	case command.AnswerReject:
		ss.removeHeld(s, returnReason{failure: command.FailedRejected, detail: c.Reason}, answered)
	case command.AnswerRelease:
		ss.removeHeld(s, returnReason{failure: command.FailedReleased}, answered)
	case command.AnswerExtend:
		if it := &h.items[at]; c.DelayMS != 0 && it.since != 0 {
			it.since = min(it.since+int64(c.DelayMS), s.clock)
			ss.rewatch(s)
		}
	default:
		h.items[at].since = s.clock
		ss.rewatch(s)
	}
	return command.OK
}

// finishJob settles a job. Its answer can precede its PUBACK.
func (ss *session) finishJob(s *Shard, h *hold, at int) {
	it := h.items[at]
	if !it.received && ss.discard(s, it.seq) {
		s.ledger.completed++
	}
	ss.settleItem(s, h, at)
	if ss.rewatch(s); ss.full {
		ss.checkFull(s)
	}
}

// startSentTimers starts the timers of the jobs that the connection has sent since its last report, so that time spent in the
// broker does not count against a worker.
func (ss *session) startSentTimers(s *Shard, sentTo uint64) {
	b := ss.box
	for i := range b.holds {
		h := &b.holds[i]
		if !h.options.ExplicitAck {
			continue
		}
		for at, _ := h.find(b.sentTo + 1); at < len(h.items) && h.items[at].seq <= sentTo; at++ {
			h.items[at].since = s.clock
		}
	}
}

// startAnswerTimers gives each new job of a hold a deadline, at which it returns if it has not been sent.
func (h *hold) startAnswerTimers(s *Shard) {
	for i, it := range slices.Backward(h.items) {
		if it.since != 0 {
			return
		}
		h.items[i].since = s.clock
	}
}

// answerDue returns the first deadline for an answer, or 0.
func (b *inbox) answerDue() (due int64) {
	for i := range b.holds {
		if h := &b.holds[i]; h.options.ExplicitAck && h.options.AckTimeoutS != 0 {
			for _, it := range h.items {
				due = earliest(due, h.timeoutAt(it))
			}
		}
	}
	return due
}

// askOverdue makes the worker's node propose AnswerOverdue. A node that has failed cannot, so its workers' jobs return
// without a failed attempt when it is declared down.
func (ss *session) askOverdue(s *Shard) {
	ss.box.watch.due = s.clock + kickAgainMS
	s.kick(ss, KickOverdue)
}

// returnOverdue fails the jobs whose timeout has passed, and releases those that could not even be sent in that time.
func (ss *session) returnOverdue(s *Shard) {
	overdue := func(h *hold, it held) bool { return h.options.ExplicitAck && s.reached(h.timeoutAt(it)) }
	ss.removeHeld(s, returnReason{failure: command.FailedTimeout}, func(h *hold, it held) bool {
		if !overdue(h, it) || it.seq > ss.box.sentTo {
			return false
		}
		ss.box.abandon(it)
		return true
	})
	ss.removeHeld(s, returnReason{failure: command.FailedReleased}, overdue)
}

// abandon notes that a job which was sent leaves its worker. Until its PUBACK, the connection still uses its packet ID,
// and must end before that ID is needed again.
func (b *inbox) abandon(it held) {
	if !it.received && it.qos > 0 {
		b.watch.abandoned.add(it.seq)
	}
}
