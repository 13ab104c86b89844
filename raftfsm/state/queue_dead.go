package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// DeadReason says why a message is a dead letter. It is stored with the number of failures, in place of the entry's
// subscription identifiers.
type DeadReason uint32

// The reasons for a dead letter.
const (
	DeadDeliveryLimit DeadReason = 1
	DeadExpired       DeadReason = 2
	DeadOverflow      DeadReason = 3
	DeadTooLarge      DeadReason = 4
	DeadDenied        DeadReason = 5
)

// String is the name of the reason in the admin API, or "" for none.
func (r DeadReason) String() string {
	return map[DeadReason]string{
		DeadDeliveryLimit: "delivery_limit", DeadExpired: "expired", DeadOverflow: "overflow",
		DeadTooLarge: "too_large", DeadDenied: "denied",
	}[r]
}

const (
	// A command that reads messages under the lock counts each as one item, and one more per itemBytes.
	itemBytes = 4096
	// queueStepItems bounds one step of a purge or a retry.
	queueStepItems = 2048
)

func (ss *session) isDead() bool { return ss.share != nil && ss.share.dead }

// shareFull reports whether a shared queue or its dead letters are at a limit.
func (ss *session) shareFull() bool {
	return ss.full || ss.share.queue != nil && ss.share.queue.dead.full
}

// addDead creates the inbox of dead letters. It is a share without members that is in no index but Shard.byID.
func (s *Shard) addDead(ss *session, sid uint64) *session {
	dead := &session{
		key: ss.key, sid: sid, tenant: ss.tenant, box: newInbox(),
		share: &share{dead: true, cursor: 1, part: ss.share.part, route: ss.share.route, keepS: command.NeverExpires},
	}
	ss.share.queue.dead, s.queues.byID[sid] = dead, dead
	return dead
}

func (s *Shard) forgetDead(ss *session) {
	if ss.share.queue == nil {
		return
	}
	dead := ss.share.queue.dead
	delete(s.queues.byID, dead.sid)
	s.endInbox(dead, 0)
	s.retire(dead)
	if dead.inStore {
		s.ops.delete(keyPair(nil, keyDead, ss.key.Tenant, ss.key.ClientID))
	}
}

// expireWaiting handles an expired message that no member has. It returns the extra items that this has cost.
func (s *Shard) expireWaiting(ss *session, num uint64) int {
	if ss.share.options().DeadLetterExpired {
		return s.deadLetter(ss, num, DeadExpired)
	}
	s.dropped.Expired++
	s.witnessEntry(FateExpired, ss, num)
	s.dropWaiting(ss, num)
	return 0
}

// deadLetter moves a message that no member has to the dead letters.
func (s *Shard) deadLetter(ss *session, num uint64, why DeadReason) (extraItems int) {
	q := ss.share.queue
	s.witnessEntry(FateDeadLetter, ss, num)
	if planted("dead-letter-lost") {
		return s.moveWaiting(ss, nil, num, nil)
	}
	return s.moveWaiting(ss, q.dead, num, &[]uint32{uint32(why), q.failures[num]})
}

// moveWaiting moves a message between a queue and its dead letters, or deletes it if to is nil. Dead letters do not
// expire, and a retry starts the Message Expiry Interval again.
func (s *Shard) moveWaiting(from, to *session, num uint64, ids *[]uint32) (extraItems int) {
	old := s.queues.message(from, num)
	if old == nil {
		return 0
	}
	defer s.msgs.release(old)
	if to == nil {
		s.ledger.completed++
	} else {
		m, _ := command.DecodeMessage(old.body) // it was decoded when it was queued
		m.HasExpiry = m.HasExpiry && !to.isDead()
		msg := s.msgs.create(old.body, s.expiryOf(&m), old.large)
		s.appendEntry(to, msg, 0, ids)
	}
	s.dropWaiting(from, num)
	return len(old.body) / itemBytes
}

// takeMessages removes or retries messages, and returns their number.
func (s *Shard) takeMessages(c *command.Queue) (n uint64, _ command.ResultCode) {
	from := s.findQueue(&QueueRef{Tenant: c.Tenant, Key: c.Key, Dead: c.Op != command.QueueRemove})
	if from == nil || from.sid != c.Inbox || c.Seq != 0 && s.queues.next(from, c.Seq) != c.Seq || c.Seq == noSeq {
		return 0, command.NoMatch
	}
	ss := s.findShare(c.Tenant, c.Key)
	s.queues.markDirty(ss)
	defer s.assign(ss)
	for items := 0; items < queueStepItems && s.fatal == nil; n++ {
		num, ok := c.Seq, n == 0
		if num == 0 {
			num, ok = s.longestWaiting(from)
			ok = ok && num < c.Until
		}
		switch {
		case !ok:
			return n, command.OK
		case from.share.isAssigned(num), c.Op == command.QueueRetry && s.atLimit(ss):
			return n, command.Occupied
		case c.Op == command.QueueRetry:
			items += 1 + s.moveWaiting(from, ss, num, nil)
		default:
			s.witnessEntry(FateRemoved, from, num)
			items += 1 + s.moveWaiting(from, nil, num, nil)
		}
	}
	return n, command.NotEmpty
}
