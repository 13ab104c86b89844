package state

import (
	"iter"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// backlogStep is how many sessions Backlogs visits while it holds the lock.
	backlogStep = 512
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
	if s.split.Phase.Child() || !shares && s.queues.messages == 0 { // the parent reports the queues of a child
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
