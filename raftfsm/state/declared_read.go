package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// DeclaredView describes a partition of a declared queue.
type DeclaredView struct {
	Options                                  command.QueueOptions
	DeadLetters, DeadLetterBytes, Duplicates uint64
	Rejected, SentQoS0, Retrying             uint64
	Paused                                   bool
	// BlockingKey is the order key with the most jobs behind its current one, and Blocked their number.
	BlockingKey string
	Blocked     uint64
}

func (q *declared) view() *DeclaredView {
	if q == nil {
		return nil
	}
	v := &DeclaredView{
		Options: q.QueueOptions, DeadLetters: q.dead.box.count, DeadLetterBytes: q.dead.box.bytes, Duplicates: q.duplicates,
		Rejected: q.rejected, SentQoS0: q.sentQoS0, Retrying: q.restingCount - q.blocked.size() + q.shelf.size(), Paused: q.pausedByOperator,
	}
	v.BlockingKey, v.Blocked = q.keys.longestLine(q.shelf)
	return v
}

// QueueRef names a partition of a shared subscription or, with Dead, its dead letters.
type QueueRef struct {
	Tenant, Key string
	Dead        bool
}

// QueueEntry is a message of a shared queue, or a dead letter.
type QueueEntry struct {
	Seq       uint64
	Msg       command.Message
	ExpiresAt int64
	// Member is the client ID of the member that has the message, or "".
	Member   string
	Failures uint32
	Reason   DeadReason
	// DeadAt, Worker and Detail are those of a command.DeadLetter.
	DeadAt         int64
	Worker, Detail string
}

// QueuePage is the result of ReadQueue.
type QueuePage struct {
	Share   ShareView
	Entries []QueueEntry
	More    bool
	// Inbox is command.Queue.Inbox, and End the sequence that the next message will get.
	Inbox, End uint64
}

// findQueue returns a share or its dead letters, or nil.
func (s *Shard) findQueue(ref *QueueRef) managedQueue {
	switch sh := s.findShare(ref.Tenant, ref.Key); {
	case sh != nil && !ref.Dead:
		return sh
	case sh != nil && sh.declared != nil:
		return sh.declared.dead
	}
	return nil
}

func (s *Shard) servedQueue(ref *QueueRef) (*queue, error) {
	if s.restore != nil || !s.answersFor(command.SessionKey{Tenant: ref.Tenant, ClientID: ref.Key}) {
		return nil, ErrNotServing
	}
	if q := s.findQueue(ref); q != nil {
		return q.base(), nil
	}
	return nil, ErrNoQueue
}

// ReadQueue describes a partition and returns up to maxMsgs messages of about maxBytes, from a sequence on.
// Errors: ErrNoQueue, ErrNotServing, ErrReloaded, or one of the store.
func (s *Shard) ReadQueue(ref QueueRef, from uint64, maxMsgs, maxBytes int) (QueuePage, error) {
	s.mu.RLock()
	before, err := s.servedQueue(&ref)
	s.mu.RUnlock()
	var page Page
	if err == nil && maxMsgs > 0 {
		find := func() (*queue, error) { return s.servedQueue(&ref) }
		page, err = s.read(&fetch{find: find, maxMsgs: maxMsgs, maxBytes: maxBytes, peek: true}, from)
	}
	if err != nil {
		return QueuePage{}, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	q := s.findQueue(&ref)
	if q == nil || q.base() != before {
		return QueuePage{}, ErrReloaded
	}
	sh := s.findShare(ref.Tenant, ref.Key)
	out := QueuePage{Share: sh.view(s), More: page.More, Inbox: before.sid, End: before.box.next}
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		e := q.annotate(QueueEntry{Seq: d.Seq, Msg: d.Msg, ExpiresAt: d.ExpiresAt}, d.SubIDs)
		if !ref.Dead && sh.declared != nil && sh.declared.shelf != nil && e.Seq < sh.cursor {
			job, _, err := sh.declared.shelf.job(s, e.Seq)
			if err != nil {
				return QueuePage{}, err
			}
			e.Failures += job.attempts
		}
		out.Entries = append(out.Entries, e)
	}
	return out, nil
}

func (sh *share) annotate(e QueueEntry, _ []uint32) QueueEntry {
	if sh.declared != nil {
		e.Failures = sh.declared.failedAttempts(e.Seq)
	}
	for _, m := range sh.members {
		if m.assigned.contains(e.Seq) {
			e.Member = m.client
		}
	}
	return e
}
