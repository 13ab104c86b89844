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
	// Lossy is set for a declared queue that accepts QoS 0 workers, or deletes rejected jobs.
	Lossy bool
	// Group is set for a consumer group. Messages does not include what it has not read from its stream.
	Group bool
	// DeadLetterEnd is the sequence that the next dead letter will get.
	DeadLetterEnd uint64
	// Rejected, SentQoS0 and Retrying are those of the DeclaredView.
	Rejected, SentQoS0, Retrying uint64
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
	visited := 0
	visit := func(q *queue, b Backlog) bool {
		if q.box != nil {
			size := q.box.size()
			b.Number, b.Key, b.Messages, b.Bytes = q.sid, q.key, size.Count, size.Bytes
		}
		if shares || b.Messages > 0 {
			page = append(page, b)
		}
		if visited++; visited == backlogStep {
			*after, more = q.key, true
		}
		return !more
	}
	if shares {
		s.shares.ascend(afterKey[*share](*after), func(sh *share) bool { return visit(&sh.queue, sh.backlog()) })
	} else {
		s.sessions.ascend(afterKey[*session](*after), func(ss *session) bool { return visit(&ss.queue, ss.backlog()) })
	}
	return page, more
}

func (ss *session) backlog() (b Backlog) {
	if ss.active() {
		b.Consumers = 1
	}
	return b
}

func (sh *share) backlog() Backlog {
	b := Backlog{Share: true, Assigned: sh.assigned, Consumers: len(sh.online), Group: sh.feed != nil}
	if d := sh.declared.view(); d != nil {
		b.Declared, b.DeadLetters = true, d.DeadLetters
		b.Rejected, b.SentQoS0, b.Retrying = d.Rejected, d.SentQoS0, d.Retrying
		b.DeadLetterEnd = sh.declared.dead.box.next
		b.Lossy = !d.Options.ExplicitAck && (!d.Options.RefuseQoS0 || !d.Options.DeadLetterRejected)
	}
	return b
}
