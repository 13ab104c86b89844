package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// backlogStep is how many sessions Backlogs visits while it holds the lock.
	backlogStep = 512
	// headEntries is how many entries QueueHead searches for a publish time, in memory and again in the store.
	headEntries = 16
)

// Backlog is the size of the queue of a session, a shared subscription or one of its partitions.
type Backlog struct {
	// Number identifies the queue in its shard, and is never reused.
	Number uint64
	// Key.ClientID is the whole filter or the partition's key if Share is set.
	Key   command.SessionKey
	Share bool
	// Messages and Bytes include the messages that were sent and are not acknowledged.
	Messages, Bytes uint64
	// Assigned is how many of the messages the members of a shared subscription hold.
	Assigned uint64
	// Consumers is the number of connected clients that read the queue.
	Consumers int
	// Declared is set for a declared queue. Its DeadLetters are not part of Messages or Bytes.
	Declared    bool
	DeadLetters uint64
}

// Backlogs yields every shared subscription, and every session that has queued messages. It holds the lock for
// short steps only, and never while it yields. The result is therefore no snapshot, but no key appears twice.
func (s *Shard) Backlogs() iter.Seq[Backlog] {
	return func(yield func(Backlog) bool) {
		var page []Backlog
		for _, shares := range []bool{true, false} {
			var after command.SessionKey
			for more := true; more; {
				page, more = s.appendBacklogs(page[:0], shares, &after)
				for i := range page {
					if !yield(page[i]) {
						return
					}
				}
			}
		}
	}
}

// appendBacklogs is one step of Backlogs. It advances after to the last key that it has visited.
func (s *Shard) appendBacklogs(page []Backlog, shares bool, after *command.SessionKey) (_ []Backlog, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.split.Phase.Child() || !shares && s.inboxMessages == 0 { // the parent reports the queues of a child
		return page, false
	}
	list, visited := s.sessions, 0
	if shares {
		list = s.shares
	}
	list.ascend(func(ss *session) int {
		if compareKeys(ss.key, *after) <= 0 {
			return -1
		}
		return 1
	}, func(ss *session) bool {
		if shares || ss.box != nil && ss.box.size().Count > 0 {
			page = append(page, ss.backlog())
		}
		if visited++; visited == backlogStep {
			*after, more = ss.key, true
		}
		return !more
	})
	return page, more
}

func (ss *session) backlog() Backlog {
	size := ss.box.size()
	b := Backlog{Number: ss.sid, Key: ss.key, Messages: size.Count, Bytes: size.Bytes}
	if sh := ss.share; sh != nil {
		b.Share, b.Assigned, b.Consumers = true, sh.assigned, len(sh.online)
		if sh.queue != nil {
			b.Declared, b.DeadLetters = true, sh.queue.dead.box.size().Count
		}
	} else if ss.owner != nil {
		b.Consumers = 1
	}
	return b
}

// QueueHead describes the front of a queue.
type QueueHead struct {
	// First is the sequence of the oldest entry, or 0 if the queue is empty or gone. Next is the sequence that
	// the next entry will get.
	First, Next uint64
	// PublishedAt is the first publish time near the front that tells when its entry was queued, in unix ms, or
	// 0. A retained message may be much older than its entry, and a will or an entry after its PUBREC may have
	// no time.
	PublishedAt int64
}

// QueueHead reads the front of the queue with the given Backlog.Number. It reads the store without the lock.
// from is the First of an earlier call, or 0; it saves a scan over deleted records.
func (s *Shard) QueueHead(number, from uint64) (QueueHead, error) {
	s.mu.RLock()
	ss := s.byID[number]
	if ss == nil || ss.moved || ss.box == nil {
		s.mu.RUnlock()
		return QueueHead{}, nil
	}
	b := ss.box
	store, head, inLogs := s.store, b.hotHead(), s.loggedHeadOf(b)
	from = max(from, b.lowest())
	if b.coldLive() == 0 || from >= b.hot {
		s.mu.RUnlock()
		return inLogs.merge(store, head)
	}
	to, dead, received := b.hot, slices.Clone(b.dead), slices.Clone(b.recv)
	s.mu.RUnlock()

	cold, err := coldHead(store, number, from, to, dead, received)
	if err != nil {
		return QueueHead{}, fmt.Errorf("read the front of queue %d: %w", number, err)
	}
	head.First, head.PublishedAt = cmp.Or(cold.First, head.First), cmp.Or(cold.PublishedAt, head.PublishedAt)
	return inLogs.merge(store, head)
}

// hotHead returns the front of the entries that are in memory.
func (b *inbox) hotHead() QueueHead {
	head := QueueHead{Next: b.end()}
	for seq, left := b.hot, headEntries; seq < b.next && left > 0 && head.PublishedAt == 0; seq++ {
		e := b.at(seq)
		if e.bits&bitLive == 0 {
			continue
		}
		left--
		head.First = cmp.Or(head.First, seq)
		if e.msg != nil && e.bits&bitRetain == 0 {
			head.PublishedAt = publishTime(e.msg.body)
		}
	}
	return head
}

// coldHead returns the front of the stored entries in [from, to) that are not dead.
func coldHead(store Store, sid, from, to uint64, dead, received rangeSet) (head QueueHead, err error) {
	var bad error
	var shared uint64
	left := headEntries
	err = store.Iterate(keyU64s(nil, keyEntry, sid, from), keyU64s(nil, keyEntry, sid, to), func(k, v []byte) bool {
		var seq uint64
		if seq, bad = seqOfKey(k); bad != nil || dead.contains(seq) {
			return bad == nil
		}
		head.First = cmp.Or(head.First, seq)
		c, body, err := readEntry(seq, v)
		if bad = err; c.bits&bitRetain == 0 && !received.contains(seq) {
			shared, head.PublishedAt = c.shared, publishTime(body)
		}
		left--
		return bad == nil && shared == 0 && head.PublishedAt == 0 && left > 0
	})
	if err = errors.Join(err, bad); err != nil || shared == 0 {
		return head, err
	}
	body, err := readMessage(store, shared)
	if errors.Is(err, ErrNotFound) { // the entry was acknowledged during the read
		return head, nil
	} else if err != nil {
		return head, err
	}
	head.PublishedAt = publishTime(body)
	return head, nil
}

// publishTime returns the publish time of an encoded message, or 0.
func publishTime(body []byte) int64 {
	var m command.Message
	if m.Decode(body) != nil {
		return 0
	}
	return m.PublishedAt
}
