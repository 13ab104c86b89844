package state

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// topicIndex groups the jobs below a share's cursor by topic. It follows from the queue, and is not stored.
// A nil index is that of a queue that keeps no order.
type topicIndex struct {
	byHash map[uint64]*topicJobs
	byNum  map[uint64]*topicJobs
}

// topicJobs are the unfinished jobs of one topic.
type topicJobs struct {
	hash    uint64
	nums    []uint64 // sorted
	resting rangeSet
}

// topics returns the index of a declared queue, and builds it if necessary.
func (sh *share) topics(s *Shard) *topicIndex {
	q := sh.declared
	if q.isLegacy(s) || sh.strategyInForce(s) != command.ShareHashTopic || planted("topic-moves-in-flight") {
		q.index = nil
		return nil
	}
	if q.index != nil {
		return q.index
	}
	q.index = &topicIndex{byHash: map[uint64]*topicJobs{}, byNum: map[uint64]*topicJobs{}}
	for num := s.queues.next(&sh.queue, 0); num < sh.cursor; num = s.queues.next(&sh.queue, num+1) {
		msg := s.queues.message(&sh.queue, num)
		if msg == nil {
			break // the shard has failed
		}
		if t := q.index.add(num, msg); sh.rests(s, num) {
			t.resting.add(num)
		}
		s.msgs.release(msg)
	}
	return q.index
}

func (x *topicIndex) of(num uint64) *topicJobs {
	if x == nil {
		return nil
	}
	return x.byNum[num]
}

// add returns the topic of a job. A job that is new to the index is the newest.
func (x *topicIndex) add(num uint64, msg *message) *topicJobs {
	if t := x.of(num); t != nil || x == nil {
		return t
	}
	_, topic := packetSize(msg)
	hash := xxhash.Sum64(topic)
	t := x.byHash[hash]
	if t == nil {
		t = &topicJobs{hash: hash}
		x.byHash[hash] = t
	}
	t.nums, x.byNum[num] = append(t.nums, num), t
	return t
}

// remove returns the topic that a job had, or nil.
func (x *topicIndex) remove(num uint64) *topicJobs {
	t := x.of(num)
	if t == nil {
		return nil
	}
	if at, _ := slices.BinarySearch(t.nums, num); at == 0 {
		t.nums = t.nums[1:]
	} else {
		t.nums = slices.Delete(t.nums, at, at+1)
	}
	if delete(x.byNum, num); len(t.nums) == 0 {
		delete(x.byHash, t.hash)
	}
	return t
}

// waitsForTopic reports whether giving a job to a member would overtake an earlier job of its topic, or would leave the
// topic with two members.
func (sh *share) waitsForTopic(t *topicJobs, m *member, num uint64) bool {
	if len(t.resting) > 0 && t.resting[0].From < num {
		return true
	}
	if at, _ := slices.BinarySearch(t.nums, num); at > 0 {
		return !m.assigned.contains(t.nums[at-1]) && !m.parked.contains(t.nums[at-1])
	}
	return slices.ContainsFunc(t.nums[1:], func(n uint64) bool { return sh.isAssigned(n) && !m.assigned.contains(n) })
}

// unblockTopic offers a topic's first resting job again, after a change to another of its jobs. t may be nil.
func (sh *share) unblockTopic(s *Shard, t *topicJobs) {
	if t != nil && len(t.resting) > 0 && sh.declared.blocked.contains(t.resting[0].From) {
		sh.wakeJob(s, t.resting[0].From)
	}
}
