package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// headEntries is how many entries QueueHead searches for a publish time, in memory and again in the store.
const headEntries = 16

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
	q := s.queues.byID[number]
	if q == nil || q.moved || q.box == nil {
		s.mu.RUnlock()
		return QueueHead{}, nil
	}
	b := q.box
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
	var shared uint64
	left := headEntries
	err = scanStored(store, sid, from, to, dead, func(c entryInfo, body []byte) bool {
		head.First = cmp.Or(head.First, c.seq)
		if c.bits&bitRetain == 0 && !received.contains(c.seq) {
			shared, head.PublishedAt = c.shared, publishTime(body)
		}
		left--
		return shared == 0 && head.PublishedAt == 0 && left > 0
	})
	if err != nil || shared == 0 {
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
