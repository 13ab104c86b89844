package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// levelShelvedJobs is the feature level from which a job spends its retry delay on a shelf.
const levelShelvedJobs = 26

// maxWokenJobs is how many jobs may have left a shelf and wait for a worker. It is half of maxKeyTurns, so that new keys
// get half of the turns however many retries are due.
const maxWokenJobs = maxKeyTurns / 2

// shelf describes the jobs of a partition that wait for a retry. They are resting jobs that have moved, with their
// attempts and the lines of their keys, from the partition's record to records of their own. See declared_shelf_record.go.
type shelf struct {
	id     uint64 // never used twice, so no record of an earlier shelf can be mistaken for one of its own
	count  uint64
	behind uint64 // the jobs that wait in the lines of its jobs
	// round counts the times that an operator has ended all delays. A job of an earlier round is due.
	round uint64
	// wakeAt is when the next job is due. It is 0 while due jobs wait for room.
	wakeAt int64
	low    uint64 // no job has a lower number
	// firstDue and longest are the first keys of the two indexes, or "".
	firstDue, longest string
	sum               sum // of its records
}

// shelvedJob is the record of a job on a shelf.
type shelvedJob struct {
	retry
	round uint64
	hash  uint64 // of its order key
}

// size returns the number of jobs. f may be nil.
func (f *shelf) size() uint64 {
	if f == nil {
		return 0
	}
	return f.count
}

// deadline returns when a Tick must wake jobs, or 0. f may be nil.
func (f *shelf) deadline() int64 {
	if f == nil {
		return 0
	}
	return f.wakeAt
}

// shelve moves a resting job that has a delay to the shelf.
func (sh *share) shelve(s *Shard, num uint64) {
	q := sh.declared
	at, _ := q.findRetry(num)
	job := shelvedJob{retry: q.retries[at]}
	if q.shelf == nil {
		s.lastSID++
		q.shelf = &shelf{id: s.lastSID, wakeAt: job.due, low: num}
	}
	f := q.shelf
	q.dropRetry(num)
	q.resting.remove(num)
	q.restingCount--
	if k := q.keys; k != nil {
		l := k.byHead[num]
		delete(k.byHead, num)
		delete(k.byHash, l.hash)
		job.hash = l.hash
		f.replaceLine(s, nil, l)
	}
	job.round = f.round
	f.addJob(s, &job)
	f.count, f.low, f.wakeAt = f.count+1, min(f.low, num), min(f.wakeAt, job.due)
	sh.schedule(s)
	sh.markDirty(s)
}

// unshelve undoes shelve, and ends the job's delay. It does nothing if the job is not on the shelf.
func (sh *share) unshelve(s *Shard, num uint64) {
	job, ok := sh.findShelved(s, num)
	if !ok {
		return
	}
	q, f := sh.declared, sh.declared.shelf
	if k := q.keys; k != nil {
		l := f.line(s, job.hash)
		if l == nil {
			s.fail(errLinkCorrupt(sh.sid, num))
			return
		}
		f.replaceLine(s, l, nil)
		k.byHash[l.hash], k.byHead[num] = l, l
	}
	f.removeJob(s, &job)
	job.due = 0
	*q.retryOf(num) = job.retry
	q.resting.add(num)
	q.restingCount++
	if f.count--; f.count == 0 {
		q.shelf = nil
		sh.schedule(s)
	}
	sh.markDirty(s)
}

// findShelved returns a job if it is on the shelf. An error fails the shard.
func (sh *share) findShelved(s *Shard, num uint64) (shelvedJob, bool) {
	q := sh.declared
	if q == nil || q.shelf == nil || num < q.shelf.low || num >= sh.cursor {
		return shelvedJob{}, false
	}
	job, ok, err := q.shelf.job(s, num)
	return job, !s.fail(err) && ok
}

// shelveDelayed shelves the jobs whose delays have begun at a lower feature level. A restore can bring them at any time.
func (sh *share) shelveDelayed(s *Shard) {
	q := sh.declared
	if q.restEnd == 0 || s.settings.FeatureLevel < levelShelvedJobs {
		return
	}
	for i := len(q.retries) - 1; i >= 0; i-- {
		if r := q.retries[i]; r.due != 0 && q.resting.contains(r.num) {
			sh.shelve(s, r.num)
		}
	}
	q.restEnd = 0
	sh.schedule(s)
	sh.markDirty(s)
}

// wakeShelved makes due jobs assignable while there is room for them. It must precede each search for a job to assign.
func (sh *share) wakeShelved(s *Shard) {
	q := sh.declared
	for q != nil && q.shelf != nil && q.shelf.wakeAt == 0 && s.fatal == nil {
		f := q.shelf
		round, due, num := splitDueKey(f.firstDue)
		if round == f.round && !s.reached(due) {
			f.wakeAt = due
			sh.schedule(s)
			sh.markDirty(s)
			return
		}
		if !sh.hasRoomToWake() {
			return
		}
		if sh.unshelve(s, num); !q.resting.contains(num) {
			s.fail(fmt.Errorf("job %d of %s is due, but has no record: %w", num, sh.label(), ErrCorrupt))
			return
		}
		sh.wakeJob(s, num)
	}
}

// hasRoomToWake bounds the retries in the partition's record. Blocked jobs do not count, because they may wait for a
// job on the shelf.
func (sh *share) hasRoomToWake() bool {
	q := sh.declared
	retries := uint64(len(q.retries))
	if q.keys != nil {
		return retries < maxWokenJobs+sh.assigned+q.restingCount && retries < 2*maxRestingJobs+sh.assigned
	}
	most := 2*maxRestingJobs + sh.assigned
	return sh.back.size() < maxWokenJobs && (retries < most || retries < most+q.blocked.size())
}

// checkShelf wakes the jobs that are due, and assigns them.
func (sh *share) checkShelf(s *Shard) {
	sh.declared.shelf.wakeAt = 0
	sh.schedule(s)
	sh.markDirty(s)
	sh.assign(s)
}

// oldestShelved returns the lowest number on the shelf, or noSeq.
func (sh *share) oldestShelved(s *Shard) uint64 {
	if sh.declared == nil || sh.declared.shelf == nil {
		return noSeq
	}
	f := sh.declared.shelf
	num := f.nextJob(s, f.low)
	if num != noSeq {
		f.low = num
		sh.markDirty(s)
	}
	return num
}

// returnShelved lets all jobs of the shelf wait in a share that is about to lose its declaration.
func (sh *share) returnShelved(s *Shard) {
	for num := sh.oldestShelved(s); num != noSeq; num = sh.declared.shelf.nextJob(s, num+1) {
		sh.back.add(num)
	}
}

// holdsTooManyJobs reports whether so many jobs rest in memory that a declared queue must start no new one. Those on the
// shelf count only if the index of topics has them too.
func (sh *share) holdsTooManyJobs(s *Shard) bool {
	q := sh.declared
	if q == nil {
		return false
	}
	n := q.restingCount
	if q.shelf != nil && sh.strategyInForce(s) == command.ShareHashTopic {
		n += q.shelf.count
	}
	return n >= maxRestingJobs
}
