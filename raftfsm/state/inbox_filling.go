package state

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Filling is an inbox, or the queue of a share, that is at half of a limit or above.
type Filling struct {
	Key command.SessionKey
	// Share says that Key.ClientID is the whole filter of a share.
	Share bool
	// Dead marks the dead letters of a declared queue, and DeadLetterOverflow a queue that overflows into them.
	Dead, DeadLetterOverflow bool
	// Group marks a consumer group, which stops reading its stream when it is full.
	Group bool
	// Partitions is the number of queues of a partitioned shared subscription. The figures are those of one.
	Partitions int
	// KeptOverflow is the policy of a queue that outlives its members or of an inbox with its own policy, and otherwise 0.
	KeptOverflow command.Overflow
	// Messages and Bytes are what it holds, Percent how much that is of the limit that it is closer to.
	Messages, Bytes uint64
	Percent         int
	Full            bool
	// Connected says that somebody reads it.
	Connected bool
	// Filters are some of those that fill it, and Others is how many there are beside them.
	Filters []string
	Others  int
}

// fillingFilters bounds Filling.Filters.
const fillingFilters = 3

// Filling lists the fullest inboxes, at most limit, and tells how many there are. It costs nothing while
// there is none.
func (s *Shard) Filling(limit int) (list []Filling, all int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.queues.filling) == 0 {
		return nil, 0
	}
	type inboxAt struct {
		q       *queue
		percent int
	}
	var top []inboxAt
	for q := range s.queues.filling {
		at := inboxAt{q, q.percentFull(s)}
		i, _ := slices.BinarySearchFunc(top, at, func(a, b inboxAt) int {
			return cmp.Or(cmp.Compare(b.percent, a.percent), cmp.Compare(a.q.sid, b.q.sid))
		})
		if i < limit {
			top = slices.Insert(top[:min(len(top), limit-1)], i, at)
		}
	}
	for _, at := range top {
		q, size := at.q, at.q.box.counted()
		f := Filling{Key: q.publicKey(), Share: !q.traits.ofClient, Messages: size.Count, Bytes: size.Bytes, Percent: at.percent, Full: q.full, Connected: q.kind.active()}
		q.kind.describe(s, &f)
		list = append(list, f)
	}
	return list, len(s.queues.filling)
}

// percentFull is how full an inbox is, by the limit that it is closer to.
func (q *queue) percentFull(s *Shard) int {
	of := func(have, limit uint64) int {
		if limit == 0 {
			return 0
		}
		return int(min(float64(have)*100/float64(limit), 1e6))
	}
	messages, bytes := q.kind.limits(&s.settings)
	size := q.box.counted()
	return max(of(size.Count, messages), of(size.Bytes, bytes))
}
