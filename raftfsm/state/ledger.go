package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// Ledger accounts for the copies of messages in the session queues and shared queues of a shard. Each figure is
// counted where its event happens, so a copy that vanishes leaves an imbalance. It is replicated state from
// feature level 14, and zero below that.
type Ledger struct {
	// Entered counts the copies that were due to a queue, including those that a full queue dropped at once.
	Entered uint64
	// TransferredIn and TransferredOut count the moves between a shared queue and the session queue of a member,
	// and between the halves of a split. Their sums over all shards are equal when no cross-shard command is in
	// flight.
	TransferredIn, TransferredOut uint64
	// Completed counts the copies that an Ack has finished. Their client has acknowledged them, or the node that
	// proposed the Ack has counted them as dropped.
	Completed uint64
	// Queued is the number of copies that await a PUBACK or PUBREC. An assigned message counts only at its member.
	Queued uint64
	// Dropped has only the reasons that concern queues.
	Dropped Dropped
	// Partial means that the sums of the transfers may differ, because the ledger began in a shard that was
	// already in use, or a recovery has lost log entries.
	Partial bool
}

// Unaccounted returns the number of copies that have vanished. It is 0 after every log entry.
func (l Ledger) Unaccounted() int64 {
	return int64(l.Entered + l.TransferredIn - l.TransferredOut - l.Completed - l.Queued - l.Dropped.ofQueues())
}

// Ledger returns the shard's ledger. That of a child is zero until its cut.
func (s *Shard) Ledger() Ledger {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.settings.Guarantees || s.split.Phase.Child() {
		return Ledger{}
	}
	l, d := s.ledger, s.dropped
	d.RetainedFull, d.RetainedExpired, d.OriginExpired = 0, 0, 0
	return Ledger{
		Entered: l.entered, TransferredIn: l.in, TransferredOut: l.out, Completed: l.completed, Queued: s.queuedCopies(),
		Dropped: d, Partial: l.partial,
	}
}

// ledger is the stored part of a Ledger. Below feature level 14 it is not stored, and its values mean nothing.
type ledger struct {
	entered, in, out, completed uint64
	partial                     bool
}

// openLedger starts the ledger with the shard's current queues and drops as the opening balance.
func (s *Shard) openLedger() {
	s.dropped.ShareUncertain, s.dropped.TooLarge = 0, 0 // they are stored only with the ledger
	s.ledger = ledger{entered: s.queuedCopies() + s.dropped.ofQueues(), partial: s.lastOrigin > 0}
}

func (s *Shard) queuedCopies() uint64 {
	streamed, _ := s.inStreams()
	n := s.queues.messages - s.queues.received - streamed
	for sh := range s.shares.all {
		n -= sh.assigned
	}
	return n
}

func (d Dropped) ofQueues() uint64 {
	return d.Expired + d.InboxFull + d.SessionEnded + d.ShareUncertain + d.TooLarge
}

func (m *meta) ledgerCounters() [6]*uint64 {
	l := &m.ledger
	return [...]*uint64{&l.entered, &l.in, &l.out, &l.completed, &m.dropped.ShareUncertain, &m.dropped.TooLarge}
}

func (m *meta) appendLedger(dst []byte) []byte {
	for _, p := range m.ledgerCounters() {
		dst = putUvarint(dst, *p)
	}
	return putFlag(dst, m.ledger.partial)
}

func (m *meta) readLedger(r *recordReader) {
	for _, p := range m.ledgerCounters() {
		*p = r.uint()
	}
	m.ledger.partial = r.flag()
}

// applyCountedReplay enters the retained messages of a replay into the ledger.
func (s *Shard) applyCountedReplay(c *command.Replay) command.ResultCode {
	before := s.queues.messages
	code := s.applyReplay(c)
	s.ledger.entered += s.queues.messages - before
	return code
}
