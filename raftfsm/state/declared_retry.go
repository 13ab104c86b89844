package state

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// maxRestingJobs bounds a partition's record. With so many resting jobs in memory, it assigns no new one.
	maxRestingJobs = 10_000
	// maxDoublings limits the growth of the retry delay.
	maxDoublings = 6
	// retryStepMS rounds the end of a delay up, so that one Tick ends many.
	retryStepMS = 50
	// During a backlog, attempts that run alone get one part in aloneShare of the workers' time, but the next one waits
	// for at most maxAlonePauseMS.
	aloneShare, maxAlonePauseMS = 20, 300_000
)

// jobs is what a partition knows about the jobs that have failed, or that cannot be assigned yet.
type jobs struct {
	retries []retry // sorted
	// resting jobs are below the cursor, but not in share.back. Each is delayed, deferred or blocked.
	resting      rangeSet
	restingCount uint64
	deferred     rangeSet // they wait for their turn to run alone or, with explicit answers, for a worker that accepts their size
	blocked      rangeSet // they wait for another job of their topic
	alone        rangeSet // it is their turn
	aloneSince   int64    // when the latest turn began
	aloneAfter   int64    // when the next may have its turn during a backlog
	shelf        *shelf   // nil while it would be empty

	rejected, sentQoS0 uint64
}

// retry is a job with failed attempts.
type retry struct {
	num      uint64
	due      int64 // the end of its delay, or 0
	attempts uint32
	timedOut bool // its latest attempt has failed by its own timeout
}

func (q *jobs) findRetry(num uint64) (int, bool) {
	return slices.BinarySearchFunc(q.retries, num, func(r retry, n uint64) int { return cmp.Compare(r.num, n) })
}

// history returns a job's failed attempts, which are zero for most jobs.
func (q *jobs) history(num uint64) retry {
	if at, ok := q.findRetry(num); ok {
		return q.retries[at]
	}
	return retry{}
}

// retryOf is history for a change. The result is valid until the next call.
func (q *jobs) retryOf(num uint64) *retry {
	at, ok := q.findRetry(num)
	if !ok {
		q.retries = slices.Insert(q.retries, at, retry{num: num})
	}
	return &q.retries[at]
}

func (q *jobs) dropRetry(num uint64) {
	if at, ok := q.findRetry(num); ok {
		q.retries = slices.Delete(q.retries, at, at+1)
	}
}

// failedAttempts does not know the jobs on the shelf.
func (q *declared) failedAttempts(num uint64) uint32 {
	return q.history(num).attempts + q.failures[num]
}

// rests reports whether a job is resting, in memory or on the shelf.
func (sh *share) rests(s *Shard, num uint64) bool {
	_, shelved := sh.findShelved(s, num)
	return shelved || sh.declared != nil && sh.declared.resting.contains(num)
}

// failAttempt counts an attempt, and reports whether it was the last. Otherwise it sets the job's delay. A job that has
// only been lost together with others has not had its last attempt, whatever the limit, unless answers are explicit.
func (sh *share) failAttempt(s *Shard, num uint64, c *command.ShareSettle) (last bool) {
	sh.upgradeFailures(s)
	q, f := sh.declared, c.Failure
	r := q.retryOf(num)
	r.attempts++
	own := q.ExplicitAck || r.timedOut || f&(command.FailedTimeout|command.FailedAlone) != 0 || planted("last-attempt-not-alone")
	if r.timedOut = f&command.FailedTimeout != 0; own && q.DeliveryLimit != 0 && r.attempts >= q.DeliveryLimit {
		return true
	}
	delay := uint64(q.FirstRetryS()) * 1000 << min(r.attempts-1, maxDoublings)
	delay += fold(fold(uint64(s.clock), num), sh.sid) % (delay/2 + 1)
	r.due = (s.clock + int64(cmp.Or(uint64(c.DelayMS), delay)) + retryStepMS) / retryStepMS * retryStepMS
	return false
}

// delayReturned lets a job that has come back rest until the end of its delay, if it has one.
func (sh *share) delayReturned(s *Shard, num uint64) {
	q := sh.declared
	sh.endAlone(s, num)
	if due := q.history(num).due; due != 0 {
		if sh.rest(s, num); s.settings.FeatureLevel >= levelShelvedJobs {
			sh.shelve(s, num)
		} else {
			q.restEnd = earliest(q.restEnd, due)
			sh.schedule(s)
		}
	}
	sh.unblockTopic(s, sh.topics(s).of(num))
}

// endDelays makes the jobs assignable whose delays have ended, apart from those on the shelf.
func (sh *share) endDelays(s *Shard) {
	q := sh.declared
	q.restEnd = 0
	for i := range q.retries {
		r := &q.retries[i]
		if s.reached(r.due) {
			r.due = 0
			sh.wakeJob(s, r.num)
		}
		q.restEnd = earliest(q.restEnd, r.due)
	}
	sh.markDirty(s)
	sh.assign(s)
}

// rest takes a waiting job out of the order of assignment.
func (sh *share) rest(s *Shard, num uint64) {
	q := sh.declared
	if t := sh.topics(s).of(num); t != nil {
		t.resting.add(num)
	}
	sh.pass(num)
	q.alone.remove(num)
	q.resting.add(num)
	q.restingCount++
	sh.markDirty(s)
}

// stopResting undoes rest, but does not make the job assignable.
func (sh *share) stopResting(s *Shard, num uint64) {
	q := sh.declared
	if !q.resting.remove(num) {
		return
	}
	q.restingCount--
	q.deferred.remove(num)
	q.blocked.remove(num)
	if t := sh.topics(s).of(num); t != nil {
		t.resting.remove(num)
	}
	sh.markDirty(s)
}

func (sh *share) wakeJob(s *Shard, num uint64) {
	sh.stopResting(s, num)
	sh.back.add(num)
}

// forgetJob must precede the removal of a message from the queue. The job must not be on the shelf.
func (sh *share) forgetJob(s *Shard, num uint64) {
	q := sh.declared
	if q == nil {
		return
	}
	q.forget(num)
	q.dropRetry(num)
	sh.endAlone(s, num)
	sh.stopResting(s, num)
	sh.leaveLine(s, num)
	sh.unblockTopic(s, sh.topics(s).remove(num))
}

// finish records that a member has acknowledged a job. q may be nil.
func (q *declared) finish(s *Shard, m *member) {
	if q == nil {
		return
	}
	if m.proven = true; q.isLegacy(s) {
		q.legacyFinish()
	} else if m.qos == 0 {
		q.sentQoS0++
	}
}

// isLastRetry reports whether a job has failed, and has one attempt left. q may be nil.
func (q *declared) isLastRetry(num uint64) bool {
	return q != nil && q.DeliveryLimit != 0 && q.history(num).attempts >= max(1, q.DeliveryLimit-1)
}

// mustDefer reports whether a job's next attempt must run alone, and it is not its turn yet.
func (q *declared) mustDefer(num uint64) bool {
	return q.isLastRetry(num) && !q.history(num).timedOut && !q.alone.contains(num)
}

// provenMember replaces a member that has not finished a job yet with one that has, preferably a free one. A broken
// worker always has free capacity, so it would otherwise use up all attempts of good jobs. If no member is proven, they
// take turns, because the strategy might choose the broken one every time.
func (sh *share) provenMember() *member {
	best := sh.ready[0]
	for _, m := range sh.online {
		if m.proven && (!best.proven || m.pos > 0 && (best.pos == 0 || m.turn < best.turn)) {
			best = m
		}
	}
	return best
}

// startAlone gives the oldest deferred job its turn, and reports whether it did. All other jobs have been offered before,
// so a member with free capacity means that there is no backlog. Even then, half of the members stay free for new jobs.
func (sh *share) startAlone(s *Shard) bool {
	q := sh.declared
	if len(q.deferred) == 0 || len(sh.online) == 0 {
		return false
	}
	most := max(1, len(sh.online)/2)
	if len(sh.ready) == 0 || s.awaitsConfirmations() {
		if most = 1; s.clock < q.aloneAfter {
			return false
		}
	}
	if q.alone.size() >= uint64(most) {
		return false
	}
	num := q.deferred[0].From
	sh.wakeJob(s, num)
	q.alone.add(num)
	q.aloneSince = s.clock
	return true
}

func (sh *share) endAlone(s *Shard, num uint64) {
	if q := sh.declared; q.alone.remove(num) {
		q.aloneAfter = s.clock + min((aloneShare-1)*(s.clock-q.aloneSince)/int64(max(1, len(sh.online))), maxAlonePauseMS)
	}
}

// runsAlone reports whether a member has a job that runs alone. Further jobs would only wait in its session queue.
func (q *declared) runsAlone(m *member) bool {
	return slices.ContainsFunc(q.alone, func(r command.Range) bool {
		at := m.assigned.find(r.From)
		return at < len(m.assigned) && m.assigned[at].From <= r.To
	})
}

// assignJobs is assignBehind for a declared queue.
func (sh *share) assignJobs(s *Shard, most *int) {
	q := sh.declared
	sh.upgradeFailures(s)
	sh.shelveDelayed(s)
	sh.wakeShelved(s)
	if sh.parked > 0 { // the sticky member may change, even if no more can be parked
		sh.markDirty(s)
	}
	for sh.topics(s) == nil && len(q.blocked) > 0 { // the strategy has changed
		sh.wakeJob(s, q.blocked[0].From)
	}
	for sh.assignWaiting(s, most); s.fatal == nil && sh.startAlone(s); {
		sh.assignWaiting(s, most)
	}
}

// placeJob is place for a declared queue: a job may first have to wait for its topic, or for its turn to run alone.
func (sh *share) placeJob(s *Shard, m *member, num uint64, msg *message) bool {
	q, topics := sh.declared, sh.topics(s)
	t := topics.add(num, msg)
	switch {
	case t != nil && sh.waitsForTopic(t, m, num):
		sh.rest(s, num)
		q.blocked.add(num)
	case m.node != "" && q.mustDefer(num):
		sh.rest(s, num)
		q.deferred.add(num)
	case sh.place(s, m, num, msg):
		if m.node == "" { // it was skipped
			q.alone.remove(num)
		}
		sh.unblockTopic(s, t)
	default:
		if num >= sh.cursor {
			topics.remove(num)
		}
		return false
	}
	return true
}
