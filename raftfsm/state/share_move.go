package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

const (
	// A command that reads messages under the lock counts each as one item, and one more per itemBytes.
	itemBytes = 4096
	// queueStepItems bounds one step of a purge or a retry.
	queueStepItems = 2048
)

// managedQueue is a queue whose messages an operator can list and take out: a share, or its dead letters.
type managedQueue interface {
	anyQueue
	isAssigned(num uint64) bool
	longestWaiting(*Shard) (num uint64, ok bool)
	dropWaiting(s *Shard, num uint64)
	annotate(e QueueEntry, ids []uint32) QueueEntry
}

// moveWaiting passes a message that no member has to put, and then removes it.
func (s *Shard) moveWaiting(from managedQueue, num uint64, put func(*message)) (extraItems int) {
	msg := s.queues.message(from.base(), num)
	if msg == nil {
		return 0
	}
	defer s.msgs.release(msg)
	put(msg)
	from.dropWaiting(s, num)
	return len(msg.body) / itemBytes
}

// retry queues a dead letter again, and restarts its Message Expiry Interval.
func (sh *share) retry(s *Shard, msg *message) {
	m, _ := command.DecodeMessage(msg.body) // it was decoded when it was queued
	num := sh.add(s, s.msgs.create(msg.body, s.expiryOf(&m), msg.large), 0, nil)
	if sh.watchesDrop(s, num) {
		s.witnessBody(sh.fate(FateRetried), num, msg.body)
	}
}

// expireWaiting handles an expired message that no member has. It returns the extra items that this has cost.
func (sh *share) expireWaiting(s *Shard, num uint64) int {
	if sh.options().DeadLetterExpired || sh.feed != nil { // a group may have had the option when it read the message
		return sh.deadLetter(s, num, s.deadNote(DeadExpired, "", ""))
	}
	s.dropped.Expired++
	sh.witnessEntry(s, FateExpired, num)
	sh.dropWaiting(s, num)
	return 0
}

// deadLetter moves a message that no member has to the dead letters, or to the dead-letter queue.
func (sh *share) deadLetter(s *Shard, num uint64, note command.DeadLetter) (extraItems int) {
	q := sh.declared
	sh.unshelve(s, num)
	sh.witnessJob(s, num, Fate{Kind: FateDeadLetter, Worker: note.Worker, Dead: DeadReason(note.Reason), Detail: note.Detail})
	if planted("dead-letter-lost") {
		return s.moveWaiting(sh, num, func(*message) { s.ledger.completed++ })
	}
	if note.Failures = q.failedAttempts(num); q.DeadLetterQueue != "" && s.origins.live < maxOriginsForDead {
		return s.moveWaiting(sh, num, func(msg *message) { sh.sendDead(s, msg, note) })
	}
	return s.moveWaiting(sh, num, func(msg *message) { q.dead.put(s, s.msgs.create(msg.body, 0, msg.large), note) })
}

// takeMessages removes or retries messages, and returns their number.
func (s *Shard) takeMessages(c *command.Queue) (n uint64, _ command.ResultCode) {
	from := s.findQueue(&QueueRef{Tenant: c.Tenant, Key: c.Key, Dead: c.Op != command.QueueRemove})
	if from == nil || from.base().sid != c.Inbox || c.Seq != 0 && s.queues.next(from.base(), c.Seq) != c.Seq || c.Seq == noSeq {
		return 0, command.NoMatch
	}
	sh := s.findShare(c.Tenant, c.Key)
	sh.markDirty(s)
	defer sh.assign(s)
	for items := 0; items < queueStepItems && s.fatal == nil; n++ {
		num, ok := c.Seq, n == 0
		if num == 0 {
			num, ok = from.longestWaiting(s)
			ok = ok && num < c.Until
		}
		switch {
		case !ok:
			return n, command.OK
		case from.isAssigned(num), c.Op == command.QueueRetry && sh.atLimit(s):
			return n, command.Occupied
		case c.Op == command.QueueRetry:
			items += 1 + s.moveWaiting(from, num, func(msg *message) { sh.retry(s, msg) })
		default:
			from.base().witnessEntry(s, FateRemoved, num)
			items += 1 + s.moveWaiting(from, num, func(*message) { s.ledger.completed++ })
		}
	}
	return n, command.NotEmpty
}
