package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// appendEntry queues a message for a client, and returns its sequence.
func (ss *session) appendEntry(s *Shard, m *message, bits entryBits, ids *[]uint32) uint64 {
	if ss.attachedTo() != nil {
		ss.interruptSpan(s)
	}
	seq := s.queues.append(&ss.queue, m, bits, ids)
	ss.checkFull(s)
	return seq
}

// checkFull is checkLimits, and detaches a full session: the overflow policy decides about each further message.
func (ss *session) checkFull(s *Shard) {
	if ss.checkLimits(s); ss.full {
		ss.detach(s)
	}
}

// finish removes an entry that is done with. Unknown sequences are ignored.
func (ss *session) finish(s *Shard, seq uint64) {
	if ss.discard(s, seq) && len(ss.box.holds) > 0 {
		ss.settleHeld(s, seq)
	}
}

// receive records a PUBREC, after which no other member of a share may get the message.
func (ss *session) receive(s *Shard, seq uint64) bool {
	ok := s.queues.receive(&ss.queue, seq)
	if ok {
		ss.settleHeld(s, seq)
	}
	return ok
}

// applyOverflowPolicy handles a session whose inbox is full, and reports whether to queue the message. It
// adds sessions that the policy ends to toEnd.
func (ss *session) applyOverflowPolicy(s *Shard, needBytes uint64, toEnd *[]*session) bool {
	switch ss.overflow(s) {
	case command.OverflowDropOldest:
		for n, startBytes := 0, ss.box.size().Bytes; ss.mustDropMore(s, n, startBytes, needBytes); n++ {
			s.dropped.InboxFull++
			ss.lost(s).InboxFull++
			if !ss.dropOldest(s) { // every queued message is in flight, so drop the new one
				ss.witnessPublish(s, FateInboxFull, 0)
				return false
			}
		}
		return true
	case command.OverflowEndSession:
		if ss.atLimit(s) {
			s.dropped.SessionEnded++ // the message that did not fit
			ss.witnessPublish(s, FateInboxFull, 0)
			*toEnd = append(*toEnd, ss)
			return false
		}
	}
	// With the policy refuse, gateways refuse before proposing. A publish that was already in flight is
	// stored.
	return true
}

// dropOldest removes the oldest entry that has certainly not been sent, and reports whether there was one. It
// skips entries assigned by a shared subscription, which only that subscription may drop.
func (ss *session) dropOldest(s *Shard) bool {
	b := ss.box
	unsent := b.perhapsSent(ss) + 1
	inLog, err := b.firstLogged(unsent)
	if s.fail(err) {
		return false
	}
	if e, ok := s.queues.first(&ss.queue, max(b.dropFrom, unsent), inLog); ok {
		ss.witnessEntry(s, FateInboxFull, e.seq)
		if r := ss.pendingCommand(e.seq); r != nil {
			s.matcher.overflowed = append(s.matcher.overflowed, r)
		}
		b.dropFrom = e.seq + 1
		return ss.discard(s, e.seq)
	}
	if inLog == noSeq {
		return false
	}
	ss.witnessEntry(s, FateInboxFull, inLog)
	ss.removeSpans(s, unsent, inLog+1) // the others have expired
	ss.trimSpans(s)
	return true
}
