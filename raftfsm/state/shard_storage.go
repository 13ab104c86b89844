package state

import (
	"iter"
	"math"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// StorageKind says what holds stored messages.
type StorageKind uint8

// The kinds of Storage.
const (
	StorageSession StorageKind = iota
	// StorageSmallSessions is the sum of the session queues that are not listed, of all tenants.
	StorageSmallSessions
	// StorageShare includes the dead letters of a declared queue.
	StorageShare
	StorageStream
	StorageDelayed
	StorageRetained
)

const (
	// recordOverhead is about how many bytes the store needs for a message besides its content.
	recordOverhead = 64
	// storageFilters bounds Storage.Filters.
	storageFilters = 64
	// headroomMost keeps the sum of Storage.Headroom over all partitions from overflowing.
	headroomMost = 1 << 50
)

// StorageKey names a queue, a stream, or a tenant's delayed or retained messages. Partitions have the same key.
type StorageKey struct {
	Kind         StorageKind
	Tenant, Name string
}

// Storage is an estimate of the disk space that some messages take. It ignores compression, and counts a message
// for each queue that holds it, except that the sessions of a broadcast log divide its size among them.
type Storage struct {
	StorageKey
	Bytes int64
	// Filters match the publishes that add to it. Retained messages have none.
	Filters []string
	// Drops means that it drops its oldest messages when its size limit is lowered.
	Drops bool
	// Capped marks a stream that can grow by only Headroom bytes, after which new messages replace old ones.
	Capped   bool
	Headroom int64
}

func storedSize(messages, bytes uint64) int64 { return int64(bytes + messages*recordOverhead) }

// Storages yields everything that holds messages in this shard, and sums up the session queues below small bytes.
// Like Backlogs, it visits every session and is no snapshot.
func (s *Shard) Storages(small int64) iter.Seq[Storage] {
	return func(yield func(Storage) bool) {
		rest := Storage{StorageKey: StorageKey{Kind: StorageSmallSessions}, Drops: s.Settings().InboxOverflow == command.OverflowDropOldest}
		for b := range s.Backlogs() {
			if size := storedSize(b.Messages, b.Bytes); !b.Share && size < small {
				rest.Bytes += size
			} else if st, ok := s.queueStorage(b.Number); ok && !yield(st) {
				return
			}
		}
		for _, v := range s.Streams(StreamRef{}, math.MaxInt) {
			if !yield(v.storage()) {
				return
			}
		}
		for _, id := range s.Tenants() {
			u := s.Usage(id)
			if !yield(Storage{StorageKey: StorageKey{Kind: StorageRetained, Tenant: id}, Bytes: storedSize(u.Retained, u.RetainedBytes)}) {
				return
			}
		}
		yield(rest)
	}
}

func (v *StreamView) storage() Storage {
	st := Storage{StorageKey: StorageKey{StorageStream, v.Tenant, v.Name}, Bytes: storedSize(v.Messages, v.Bytes), Filters: []string{v.Config.Filter}}
	if v.Name == router.DelayedStream {
		st.Kind = StorageDelayed
	}
	if limit := min(perPartition(v.Config.MaxBytes, v.Partition.Count), headroomMost); limit > 0 {
		average := v.Bytes / max(v.Messages, 1) // a full partition stays up to one message below its limit
		st.Capped, st.Headroom = true, int64(limit-min(limit, v.Bytes+average))
	}
	return st
}

// queueStorage describes the queue with the given Backlog.Number, unless it is gone.
func (s *Shard) queueStorage(number uint64) (Storage, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	q := s.queues.byID[number]
	if q == nil || q.box == nil {
		return Storage{}, false
	}
	size := q.box.size()
	st := Storage{
		StorageKey: StorageKey{StorageSession, q.key.Tenant, q.publicKey().ClientID},
		Bytes:      storedSize(size.Count, size.Bytes), Drops: s.settings.InboxOverflow == command.OverflowDropOldest,
	}
	switch k := q.kind.(type) {
	case *share:
		st.Kind, st.Filters = StorageShare, []string{k.route.filter}
		st.Drops = st.Drops && k.overflow(s) == command.OverflowDropOldest && !k.options().DeadLetterOverflow
		if k.feed != nil { // refusing publishes would not slow its growth
			st.Filters, st.Drops = nil, false
		}
		if k.declared != nil {
			dead := k.declared.dead.box.size()
			st.Bytes += storedSize(dead.Count, dead.Bytes)
		}
	case *session:
		st.Drops = k.overflow(s) == command.OverflowDropOldest
		if logged := q.box.logged; logged != nil && s.settings.FeatureLevel >= levelLogsOnDisk {
			size := logged.messages()
			whole := storedSize(size.Count, size.Bytes)
			st.Bytes += whole/logged.sharers() - whole
		}
		for _, u := range k.subs {
			if !u.shared && u.bits.queues() && len(st.Filters) < storageFilters {
				st.Filters = append(st.Filters, u.filter)
			}
		}
	}
	return st, true
}

// sharers estimates how many sessions hold the same entries of broadcast logs.
func (q *logged) sharers() int64 {
	l := q.log
	if l == nil {
		if len(q.spans) == 0 {
			return 1
		}
		l = q.spans[len(q.spans)-1].log
	}
	return int64(max(len(l.attached), len(l.holders), 1))
}
