package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A member's shard drops no job. It returns each unfinished one with a reason, and the queue decides what happens to it.

// workerCauses are the ends of a connection that use up an attempt. All others are the broker's own.
var workerCauses = []string{"client", "protocol", "refused", reasonNetwork, reasonTakeover, reasonSleep, "keep_alive", "slow", causeAckTimeout}

func countsAttempts(h *hold, it held) bool { return h.options.Watched() && it.movable() }

// reportFailure returns the jobs that were in flight when a worker's connection ended, as failed attempts.
func (ss *session) reportFailure(s *Shard, d *command.Disconnect) {
	switch b := ss.box; {
	case b == nil || b.watch == nil || len(b.holds) == 0:
	case !s.hasWorkQueues():
		ss.legacyReport(s, d)
	case slices.Contains(workerCauses, d.Cause) && !planted("attempt-uncounted"):
		lost := command.FailedLost
		if oldest := s.queues.next(&ss.queue, 0); s.queues.next(&ss.queue, oldest+1) > d.SentTo {
			lost |= command.FailedAlone
		}
		sent := func(h *hold, it held) bool {
			if h.options.ExplicitAck { // ack_timeout is never about such a job
				return it.movable() && it.seq <= d.SentTo && d.Cause != causeAckTimeout
			}
			return h.options.Watched() && it.qos == 1 && it.seq <= d.SentTo
		}
		ss.removeHeld(s, returnReason{failure: lost | command.FailedTimeout}, func(h *hold, it held) bool {
			return sent(h, it) && s.reached(h.timeoutAt(it))
		})
		ss.removeHeld(s, returnReason{failure: lost}, sent)
	}
}

// endWatch returns the remaining jobs of a persistent session's connection, without counting an attempt.
func (ss *session) endWatch(s *Shard) {
	b := ss.box
	if b == nil || b.watch == nil || !s.hasWorkQueues() {
		return
	}
	b.watch.abandoned = nil
	ss.giveBack(s, countsAttempts)
	for i := range b.holds { // what was sent with QoS 2 stays
		b.holds[i].restartTimers(s, 0)
	}
	ss.rewatch(s)
}

// restartWatch prepares a new connection. The previous one may have ended without a Disconnect.
func (ss *session) restartWatch(s *Shard) {
	if ss.box.watch != nil && !s.hasWorkQueues() {
		ss.legacyRestart(s)
	}
	ss.endWatch(s)
}

// returnFailed returns the jobs among the entries of an Ack that has a Failure.
func (ss *session) returnFailed(s *Shard, a *command.Ack) {
	named := func(h *hold, it held) bool { // with explicit answers, a PUBACK only confirms receipt, whatever its code
		return h.declared && rangeSet(a.Done).contains(it.seq) && (a.Failure != command.FailedRejected || !h.options.ExplicitAck)
	}
	if a.Failure == command.FailedDenied { // a member that has lost its subscription says nothing about the others
		ss.giveBack(s, func(h *hold, it held) bool { return named(h, it) && !ss.isMemberOf(h.filter) })
		ss.giveBackTelling(s, func(h *hold, it held) bool { return named(h, it) && ss.isSuspendedIn(h.filter) })
	}
	ss.removeHeld(s, returnReason{failure: a.Failure}, named)
}

// returnExpired returns an expired entry if it is a job, and reports whether it was.
func (ss *session) returnExpired(s *Shard, seq uint64) bool {
	b, before := ss.box, ss.box.count
	if b.watch != nil && s.hasWorkQueues() && b.held(seq) {
		ss.removeHeld(s, returnReason{failure: command.FailedExpired}, func(h *hold, it held) bool { return h.declared && it.seq == seq })
	}
	return b.count < before
}

// judgeReturned decides the fate of a job that a member has returned.
func (sh *share) judgeReturned(s *Shard, num uint64, c *command.ShareSettle) {
	q, f, why := sh.declared, c.Failure, DeadReason(0)
	if q.ExplicitAck && f != command.FailedDenied && f != command.FailedUnconfirmed { // their dead letter says it all
		sh.witnessJob(s, num, Fate{Kind: FateReturned, Worker: c.Member.ClientID, Failure: f})
	}
	switch {
	case f == command.FailedDenied:
		why = DeadDenied
	case f == command.FailedUnconfirmed:
		why = DeadUnconfirmed
	case f == command.FailedRejected:
		q.rejected++
		q.retryOf(num).attempts++
		why = DeadRejected
	case f&(command.FailedLost|command.FailedTimeout|command.FailedRetry) == 0 || q.isLegacy(s):
	case sh.failAttempt(s, num, c):
		why = DeadDeliveryLimit
	}
	if why == 0 {
		sh.requeue(s, num)
		return
	}
	if s.ledger.in++; why == DeadRejected && !q.DeadLetterRejected && !q.ExplicitAck {
		s.ledger.completed++
		sh.dropWaiting(s, num)
		return
	}
	sh.deadLetter(s, num, s.deadNote(why, c.Member.ClientID, c.Reason))
}
