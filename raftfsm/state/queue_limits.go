package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"

// add appends a message to a queue, and returns its sequence.
func (s *Shard) add(q *queue, m *message, bits entryBits, ids *[]uint32) uint64 {
	seq := s.queues.append(q, m, bits, ids)
	s.checkLimits(q)
	return seq
}

// discard removes an entry, and reports whether there was one. The queue stays full until checkLimits.
func (s *Shard) discard(q *queue, seq uint64) bool {
	ok := s.queues.remove(q, seq)
	if ok && q.filling {
		s.checkFilling(q)
	}
	return ok
}

// atLimit reports whether a queue has reached a limit.
func (s *Shard) atLimit(q *queue) bool {
	messages, bytes := s.limitsOf(q)
	return reaches(q.box.size(), messages, bytes)
}

func reaches(size msglog.Size, messages, bytes uint64) bool {
	return messages != 0 && size.Count >= messages || bytes != 0 && size.Bytes >= bytes
}

// checkLimits marks a queue as full at a limit. It stays so until it is an eighth below, so that the mark does not flap.
func (s *Shard) checkLimits(q *queue) {
	messages, bytes := s.checkFilling(q)
	if q.full {
		messages, bytes = messages-messages/8, bytes-bytes/8
	}
	if full := reaches(q.box.size(), messages, bytes); full != q.full {
		s.queues.setFull(q, full)
		s.queues.markDirty(q)
		s.fx.full = append(s.fx.full, FullChange{Key: q.publicKey(), Full: full})
	}
}

// checkFilling keeps the list of inboxes that are filling. One is in it from half of a limit on, until it is
// an eighth below that. It is no part of the state. It returns the limits.
func (s *Shard) checkFilling(ss *session) (messages, bytes uint64) {
	messages, bytes = s.limitsOf(ss)
	size := ss.box.size()
	above := func(eighths uint64) bool {
		return messages != 0 && size.Count*8 >= messages*eighths || bytes != 0 && size.Bytes >= bytes/8*eighths
	}
	switch {
	case !ss.filling && above(4) && !ss.isStream():
		ss.filling = true
		s.queues.filling[ss] = struct{}{}
	case ss.filling && !above(3):
		s.queues.notFilling(ss)
	}
	if ss.attachedTo() != nil {
		s.narrowRoom(ss)
	}
	return messages, bytes
}

// maxDrops is the number of messages that one publish may drop from an inbox, unless it needs more space for
// itself. All replicas must use the same value.
const maxDrops = 64

// mustDropMore reports whether a publish must drop another message, after it has dropped n from an inbox that
// held startBytes. It must if the inbox is still at a limit, and it has either dropped fewer than maxDrops or
// freed fewer than needBytes. Without that cap, the first publish after a limit is lowered could block the
// shard while it drops a million messages.
func (s *Shard) mustDropMore(ss *session, n int, startBytes, needBytes uint64) bool {
	return s.atLimit(ss) && (n < maxDrops || startBytes-ss.box.size().Bytes < needBytes)
}
