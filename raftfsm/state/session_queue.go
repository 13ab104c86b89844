package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// appendEntry queues a message for a client, and returns its sequence.
func (s *Shard) appendEntry(ss *session, m *message, bits entryBits, ids *[]uint32) uint64 {
	if ss.attachedTo() != nil {
		s.interruptSpan(ss)
	}
	seq := s.queues.append(ss, m, bits, ids)
	s.checkFull(ss)
	return seq
}

// checkFull is checkLimits, and detaches a full session: the overflow policy decides about each further message.
func (s *Shard) checkFull(ss *session) {
	if s.checkLimits(ss); ss.full {
		s.detach(ss)
	}
}

// finish removes an entry that is done with. Unknown sequences are ignored.
func (s *Shard) finish(ss *session, seq uint64) {
	if s.discard(ss, seq) && len(ss.box.holds) > 0 {
		s.settleHeld(ss, seq)
	}
}

// receive records a PUBREC, after which no other member of a share may get the message.
func (s *Shard) receive(ss *session, seq uint64) bool {
	ok := s.queues.receive(ss, seq)
	if ok {
		s.settleHeld(ss, seq)
	}
	return ok
}

// applyOverflowPolicy handles a session whose inbox is full, and reports whether to queue the message. It
// adds sessions that the policy ends to toEnd.
func (s *Shard) applyOverflowPolicy(ss *session, needBytes uint64, toEnd *[]*session) bool {
	switch s.settings.InboxOverflow {
	case command.OverflowDropOldest:
		for n, startBytes := 0, ss.box.size().Bytes; s.mustDropMore(ss, n, startBytes, needBytes); n++ {
			s.dropped.InboxFull++
			s.lost(ss).InboxFull++
			if !s.dropOldest(ss) { // every queued message is in flight, so drop the new one
				s.witnessPublish(FateInboxFull, ss, 0)
				return false
			}
		}
		return true
	case command.OverflowEndSession:
		if s.atLimit(ss) {
			s.dropped.SessionEnded++ // the message that did not fit
			s.witnessPublish(FateInboxFull, ss, 0)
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
func (s *Shard) dropOldest(ss *session) bool {
	b := ss.box
	unsent := b.perhapsSent(ss) + 1
	inLog := b.firstLogged(unsent)
	if e, ok := s.queues.first(ss, max(b.dropFrom, unsent), inLog); ok {
		s.witnessEntry(FateInboxFull, ss, e.seq)
		b.dropFrom = e.seq + 1
		return s.discard(ss, e.seq)
	}
	if inLog == noSeq {
		return false
	}
	s.witnessEntry(FateInboxFull, ss, inLog)
	s.removeSpans(ss, unsent, inLog+1) // the others have expired
	s.trimSpans(ss)
	return true
}

// expireEntry handles one expired entry that is live and queued. One that was perhaps
// sent stays: its delivery ends as it began (v5:MQTT-4.3.3-7, v5:MQTT-4.4.0-1), and who
// sends it knows whether it was sent. Older rules ended it, and told the client at
// QoS 2 to release a packet id.
func (s *Shard) expireEntry(ss *session, seq uint64, rules uint32) {
	if ss.isDelayed() {
		s.releaseDelayed(ss, seq)
		return
	}
	perhaps := seq <= ss.box.perhapsSent(ss)
	if perhaps && rules >= 2 {
		return
	}
	s.dropped.Expired++
	s.lost(ss).Expired++
	s.witnessEntry(FateExpired, ss, seq)
	if !perhaps || !s.receive(ss, seq) {
		s.finish(ss, seq)
	}
	s.rewatch(ss)
	if ss.full {
		s.checkFull(ss)
	}
}

// endInbox drops the inbox of a session that ends. kept is how many of its messages are not lost with it.
func (s *Shard) endInbox(ss *session, kept uint64) {
	b := ss.box
	if b == nil {
		return
	}
	s.dropped.SessionEnded += b.pending() - kept
	if b.logged != nil {
		s.finishLogged(ss, 0, noSeq)
	}
	s.queues.clear(ss)
}
