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
	// Partitions is the number of queues of a partitioned shared subscription. The figures are those of one.
	Partitions int
	// KeptOverflow is the policy of a queue that outlives its members, 0 for all others.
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
		ss      *session
		percent int
	}
	var top []inboxAt
	for ss := range s.queues.filling {
		at := inboxAt{ss, s.percentFull(ss)}
		i, _ := slices.BinarySearchFunc(top, at, func(a, b inboxAt) int {
			return cmp.Or(cmp.Compare(b.percent, a.percent), cmp.Compare(a.ss.sid, b.ss.sid))
		})
		if i < limit {
			top = slices.Insert(top[:min(len(top), limit-1)], i, at)
		}
	}
	for _, at := range top {
		ss, size := at.ss, at.ss.box.size()
		f := Filling{Key: ss.publicKey(), Share: ss.share != nil, Messages: size.Count, Bytes: size.Bytes, Percent: at.percent, Full: ss.full, Connected: ss.active()}
		if ss.share != nil {
			f.Filters, f.Partitions = []string{ss.share.route.filter}, int(ss.share.part.Count)
			f.Dead, f.DeadLetterOverflow = ss.share.dead, ss.share.options().DeadLetterOverflow
			if ss.share.keepS != 0 {
				f.KeptOverflow = s.overflowOf(ss)
			}
		}
		for _, u := range ss.subs {
			switch {
			case u.route == nil || u.bits.qos() == 0:
			case len(f.Filters) < fillingFilters:
				f.Filters = append(f.Filters, u.filter)
			default:
				f.Others++
			}
		}
		list = append(list, f)
	}
	return list, len(s.queues.filling)
}

// percentFull is how full an inbox is, by the limit that it is closer to.
func (s *Shard) percentFull(ss *session) int {
	of := func(have, limit uint64) int {
		if limit == 0 {
			return 0
		}
		return int(min(float64(have)*100/float64(limit), 1e6))
	}
	messages, bytes := s.limitsOf(ss)
	size := ss.box.size()
	return max(of(size.Count, messages), of(size.Bytes, bytes))
}
