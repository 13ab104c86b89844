package state

import (
	"math"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// maxImportedBase keeps the offsets and the positions of a stream within a command.StreamPlace.
const maxImportedBase = 1 << 56

// progressWord names the receipts that say how far a source has filled a queue. Their value is one more than the Number
// of the last message. A successor of the queue has another sid, and so starts from the beginning.
func progressWord(source uint64, q *queue) receiptWord {
	return receiptWord{source: fold(source, q.sid)}
}

func (s *Shard) importProgress(source uint64, q *queue) (last uint64, begun bool) {
	value := s.receipts[q.key.Tenant][progressWord(source, q)]
	return max(value, 1) - 1, value != 0
}

func (s *Shard) setImportProgress(source uint64, q *queue, last uint64) {
	s.storeReceipts(q.key.Tenant, progressWord(source, q), last+1)
}

// importQueue creates a home and notes its source in one step, so that a repeated import can tell it from a queue that
// somebody else has made. sh is the share that has the key, or nil. A declared queue takes over an undeclared one,
// because workers that return to a deleted queue create that.
func (s *Shard) importQueue(t *tenant, sh *share, c *command.Queue) command.ResultCode {
	if sh == nil {
		sh = s.makeShare(t, c.Key, c.Partitions)
	} else if _, begun := s.importProgress(c.Source, &sh.queue); begun {
		return command.OK
	} else if c.Plain || sh.declared != nil || sh.part.Count != partitionCount(c.Partitions) {
		return command.Occupied
	}
	s.setImportProgress(c.Source, &sh.queue, 0)
	if !c.Plain {
		sh.startFeed(s, c.Group)
		sh.declare(s, c.Options, c.Strategy)
		return command.OK
	}
	sh.takeTerms(s, command.ShareTerms{HasKeep: true, KeepS: c.KeepS, Strategy: c.Strategy}, true)
	if sh.markDirty(s); c.KeepS != 0 { // otherwise it waits for its members, which the import adds next
		sh.desert(s)
	}
	return command.OK
}

// importInto appends messages to one partition. Nothing else gets them, and deduplication does not apply.
func (s *Shard) importInto(c *command.Import, large *body) command.Result {
	var q *queue
	if c.Into == command.IntoQueue || c.Into == command.IntoDeadLetters {
		if found := s.findQueue(&QueueRef{Tenant: c.Key.Tenant, Key: c.Key.ClientID, Dead: c.Into == command.IntoDeadLetters}); found != nil {
			q = found.base()
		}
	} else if t := s.tenantOf(c.Key.Tenant); t != nil && t.streams[c.Key.ClientID] != nil {
		q = &t.streams[c.Key.ClientID].queue
	}
	if q == nil {
		return command.Result{Code: command.NoMatch}
	}
	last, _ := s.importProgress(c.Source, q)
	switch k := q.kind.(type) {
	case *stream:
		return k.importMessages(s, c, large)
	case *share:
		if k.refusesImport(s, c.Source) {
			return command.Result{Code: command.Occupied}
		}
	case *deadLetters:
		if k.of.refusesImport(s, c.Source) {
			return command.Result{Code: command.Occupied}
		}
	case *delayedQueue:
		if c.Into != command.IntoDelayed {
			return command.Result{Code: command.Invalid}
		}
	}
	r := command.Result{Code: command.OK, Present: true, Gate: last}
	for i := 0; i < len(c.Messages) && c.Mode == command.ImportStore && r.Code == command.OK; i++ {
		switch im := &c.Messages[i]; {
		case uint64(im.Number) <= last:
		case q.atLimit(s): // whatever the overflow policy is, so that the import can continue here
			r.Code = command.Full
		default:
			s.appendImported(q, im, large)
			last = uint64(im.Number)
		}
	}
	if last != r.Gate {
		s.setImportProgress(c.Source, q, last)
	}
	return r
}

// refusesImport reports whether sh is a home that the source has not created. Other partitions cannot tell.
func (sh *share) refusesImport(s *Shard, source uint64) bool {
	_, begun := s.importProgress(source, &sh.queue)
	return sh.part.Index == 0 && !begun
}

func (s *Shard) appendImported(q *queue, im *command.ImportedMessage, large *body) {
	m, msg := s.createImported(im, large)
	defer s.msgs.release(msg)
	switch k := q.kind.(type) {
	case *delayedQueue:
		k.appendExpiring(s, msg, s.messageNow()+int64(im.DueMS)+1, qosBits(m.QoS), k.stamp(s.clock, m.PublishedAt))
	case *deadLetters:
		s.ledger.entered++
		note := command.DeadLetter{Reason: im.Reason, Failures: im.Failures, At: im.DeadAt, Worker: im.Worker, Detail: im.Detail}
		k.put(s, s.msgs.create(msg.body, 0, msg.large), note)
	case *share:
		s.ledger.entered++
		k.add(s, msg, 0, nil)
		k.assign(s)
	}
}

func validDelayed(topic []byte, dueMS uint64) bool {
	_, _, err := router.SplitDelayed(topic)
	return err == nil && dueMS <= router.MaxDelayS*1000
}

func importable(n router.StreamNumbering) bool {
	for _, position := range n.Jumps() {
		if position > maxImportedBase {
			return false
		}
	}
	return true
}

// importMessages gives each message the offset that it had, so the end of the partition is its progress. A message also keeps
// its position, unless the stream has a FirstPosition.
func (st *stream) importMessages(s *Shard, c *command.Import, large *body) command.Result {
	b := st.box
	var numbering router.StreamNumbering
	switch {
	case !st.ImportedFrom(c.Source):
		return command.Result{Code: command.Occupied}
	case !st.Restoring:
		return command.Result{Code: command.OK, Present: true, Gate: math.MaxUint32}
	case c.Base > maxImportedBase, numbering.Decode(c.Numbering) != nil, !importable(numbering):
		return command.Result{Code: command.Invalid}
	}
	r := command.Result{Code: command.OK, Present: true, Gate: max(b.next-1, c.Base) - c.Base}
	if c.Mode != command.ImportStore {
		return r
	}
	if b.next == 1 {
		b.startAt(c.Base + 1)
		if st.numbering = numbering; st.FirstPosition != 0 {
			st.numbering = router.StreamNumbering{}.Jump(b.next, st.FirstPosition)
		}
		st.importForks(c.Forks)
		st.markDirty(s)
	}
	for i := range c.Messages {
		switch offset := c.Base + uint64(c.Messages[i].Number); {
		case offset > b.next:
			return command.Result{Code: command.Invalid} // offsets have no holes
		case offset == b.next:
			m, msg := s.createImported(&c.Messages[i], large)
			st.store(s, m, msg, max(1, s.clock-max(0, c.Now-m.PublishedAt)))
			s.msgs.release(msg)
		}
	}
	return r
}
