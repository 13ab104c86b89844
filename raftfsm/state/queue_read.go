package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// DeclaredView describes a partition of a declared queue.
type DeclaredView struct {
	Options                                  command.QueueOptions
	DeadLetters, DeadLetterBytes, Duplicates uint64
}

func (q *declared) view() *DeclaredView {
	if q == nil {
		return nil
	}
	return &DeclaredView{Options: q.QueueOptions, DeadLetters: q.dead.box.count, DeadLetterBytes: q.dead.box.bytes, Duplicates: q.duplicates}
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
}

// QueuePage is the result of ReadQueue.
type QueuePage struct {
	Share   ShareView
	Entries []QueueEntry
	More    bool
	// Inbox is command.Queue.Inbox, and End the sequence that the next message will get.
	Inbox, End uint64
}

func (s *Shard) findQueue(ref *QueueRef) *session {
	ss := s.findShare(ref.Tenant, ref.Key)
	switch {
	case ss == nil || !ref.Dead:
		return ss
	case ss.share.queue == nil:
		return nil
	}
	return ss.share.queue.dead
}

func (s *Shard) servedQueue(ref *QueueRef) (*session, error) {
	if s.restore != nil || !s.answersFor(command.SessionKey{Tenant: ref.Tenant, ClientID: ref.Key}) {
		return nil, ErrNotServing
	}
	if ss := s.findQueue(ref); ss != nil {
		return ss, nil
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
		page, err = s.read(&fetch{queue: &ref, maxMsgs: maxMsgs, maxBytes: maxBytes, peek: true}, from)
	}
	if err != nil {
		return QueuePage{}, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	ss := s.findQueue(&ref)
	if ss != before {
		return QueuePage{}, ErrReloaded
	}
	out := QueuePage{Share: s.shareView(s.findShare(ref.Tenant, ref.Key)), More: page.More, Inbox: ss.sid, End: ss.box.next}
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		e := QueueEntry{Seq: d.Seq, Msg: d.Msg, ExpiresAt: d.ExpiresAt}
		if q := ss.share.queue; q != nil {
			e.Failures = q.failures[d.Seq]
		} else if len(d.SubIDs) == 2 {
			e.Reason, e.Failures = DeadReason(d.SubIDs[0]), d.SubIDs[1]
		}
		for _, m := range ss.share.members {
			if m.assigned.contains(d.Seq) {
				e.Member = m.client
			}
		}
		out.Entries = append(out.Entries, e)
	}
	return out, nil
}
