package state

import (
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// noSeq is above every sequence.
const noSeq = math.MaxUint64

// span maps n sequences of an inbox, from seq on, to the entries of a log from pos on. For the inbox's own entries,
// these sequences are a gap.
type span struct {
	log         *broadcastLog
	seq, pos, n uint64
}

func (sp span) end() uint64 { return sp.seq + sp.n }

// within returns the part with sequences in [from, to), which may be empty.
func (sp span) within(from, to uint64) span {
	from = min(max(from, sp.seq), sp.end())
	to = max(min(to, sp.end()), from)
	return span{log: sp.log, seq: from, pos: sp.pos + from - sp.seq, n: to - from}
}

// logged is the part of an inbox that is in broadcast logs.
type logged struct {
	// log is set while the session is attached. All entries from pos on are then its open span, which begins at the
	// sequence inbox.next. index is the session's place in log.attached.
	log   *broadcastLog
	pos   uint64
	index int
	spans []span // the closed ones, by sequence
	// kept are sequences in spans that have expired after they were possibly sent. Other expired entries are gone.
	kept rangeSet
	// received are sequences in the state Received. They have left their spans.
	received rangeSet
	// size is that of the messages in all spans, less log.Appended. It is derived, so neither a publish nor an expiry
	// changes the session's record.
	size msglog.Size
}

func (q *logged) messages() msglog.Size {
	if q.log == nil {
		return q.size
	}
	return q.size.Plus(q.log.Appended())
}

// find returns the index of the first closed span that ends above seq.
func (q *logged) find(seq uint64) int {
	return sort.Search(len(q.spans), func(i int) bool { return q.spans[i].end() > seq })
}

// size returns the size of the whole queue, whereas the fields count and bytes cover only its own entries.
func (b *inbox) size() msglog.Size {
	size := msglog.Size{Count: b.count, Bytes: b.bytes}
	if q := b.logged; q != nil {
		size = size.Plus(q.messages())
		size.Count += q.received.size()
	}
	return size
}

// pending returns how many entries of the whole queue await a PUBACK or PUBREC.
func (b *inbox) pending() uint64 {
	if b.logged == nil {
		return b.count - b.received
	}
	return b.count - b.received + b.logged.messages().Count
}

// openSpan returns the open span. It is empty if the session is not attached.
func (b *inbox) openSpan() span {
	if q := b.logged; q != nil && q.log != nil {
		return span{log: q.log, seq: b.next, pos: q.pos, n: q.log.Next() - q.pos}
	}
	return span{seq: b.next}
}

// end returns the sequence that the next message will get.
func (b *inbox) end() uint64 { return b.openSpan().end() }

// expiredInSpans returns the number of expired messages that the session's drop counter does not include yet.
func (b *inbox) expiredInSpans() uint64 {
	if b == nil || b.logged == nil {
		return 0
	}
	n := b.openSpan().n
	for _, sp := range b.logged.spans {
		n += sp.n
	}
	return n - b.logged.messages().Count
}

// spansIn yields the parts of the spans that have sequences in [from, to).
func (b *inbox) spansIn(from, to uint64) iter.Seq[span] {
	return func(yield func(span) bool) {
		q := b.logged
		if q == nil {
			return
		}
		for i := q.find(from); i <= len(q.spans); i++ {
			sp := b.openSpan()
			if i < len(q.spans) {
				sp = q.spans[i]
			}
			if sp = sp.within(from, to); sp.n == 0 || !yield(sp) {
				return
			}
		}
	}
}

// loggedIn yields the queued messages of the spans in [from, to), with their sequences. If it cannot read the
// store, it calls fail and stops.
func (b *inbox) loggedIn(from, to uint64, fail func(error)) iter.Seq2[uint64, *msglog.Entry] {
	return func(yield func(uint64, *msglog.Entry) bool) {
		var failed error
		for sp := range b.spansIn(from, to) {
			for pos, e := range sp.log.Scan(sp.pos, sp.pos+sp.n, func(err error) { failed = err }) {
				if seq := sp.seq + pos - sp.pos; (!e.Expired || b.logged.kept.contains(seq)) && !yield(seq, e) {
					return
				}
			}
			if failed != nil {
				fail(failed)
				return
			}
		}
	}
}

// firstLogged returns the first sequence of loggedIn, or noSeq, also after an error.
func (b *inbox) firstLogged(from uint64) (uint64, error) {
	kept := uint64(noSeq)
	if q := b.logged; q != nil {
		if i := q.kept.find(from); i < len(q.kept) {
			kept = max(from, q.kept[i].From)
		}
	}
	for sp := range b.spansIn(from, kept) {
		pos, err := sp.log.FirstLive(sp.pos, sp.pos+sp.n)
		if err != nil {
			return noSeq, err
		}
		if pos < sp.pos+sp.n {
			return sp.seq + pos - sp.pos, nil
		}
	}
	return kept, nil
}

// loggedFloor returns the lowest sequence of the logged part, in any state, or noSeq.
func (b *inbox) loggedFloor() (uint64, error) {
	first, err := b.firstLogged(0)
	if b.logged != nil && len(b.logged.received) > 0 {
		first = min(first, b.logged.received[0].From)
	}
	return first, err
}

// closeSpan closes the open span of an attached session, and opens an empty one.
func (ss *session) closeSpan(s *Shard) {
	b := ss.box
	sp := b.openSpan()
	if sp.n == 0 {
		return
	}
	b.logged.pos += sp.n
	b.logged.spans = append(b.logged.spans, sp)
	sp.log.holders[ss] = append(sp.log.holders[ss], sp.seq)
	b.skip(sp.n)
	ss.markDirty(s)
}

// interruptSpan prepares an attached session for a message that its log does not give it.
func (ss *session) interruptSpan(s *Shard) {
	ss.closeSpan(s)
	if ss.trimSpans(s); len(ss.box.logged.spans) >= maxSpans {
		ss.detach(s)
	}
}

// trimSpans removes the expired entries at the front of the closed spans, and then a logged part that is empty.
func (ss *session) trimSpans(s *Shard) {
	q := ss.box.logged
	if q == nil {
		return
	}
	if len(q.spans) > 0 {
		first, err := ss.box.firstLogged(0)
		if s.fail(err) {
			return
		}
		ss.removeSpans(s, 0, first)
	}
	if q.log == nil && len(q.spans)+len(q.received) == 0 {
		ss.box.logged = nil
	}
}

// spanNear returns the only closed span of a holder that can contain a position.
func (l *broadcastLog) spanNear(ss *session, pos uint64) span {
	q, starts := ss.box.logged, l.holders[ss]
	at := func(i int) span { return q.spans[q.find(starts[i])] }
	return at(sort.Search(len(starts)-1, func(i int) bool { return at(i+1).pos > pos }))
}

// removeSpans removes the sequences in [from, to) from the closed spans.
func (ss *session) removeSpans(s *Shard, from, to uint64) {
	q := ss.box.logged
	lo := q.find(from)
	hi, rest := lo, make([]span, 0, 2)
	for ; from < to && hi < len(q.spans) && q.spans[hi].seq < to; hi++ {
		sp, starts := q.spans[hi], make([]uint64, 0, 2)
		ss.releaseSpan(s, sp.within(from, to))
		for _, part := range [...]span{sp.within(0, from), sp.within(to, noSeq)} {
			if part.n > 0 {
				rest, starts = append(rest, part), append(starts, part.seq)
			}
		}
		sp.log.replaceStart(ss, sp.seq, starts)
		s.deleteIfUnused(sp.log)
	}
	if hi == lo {
		return
	}
	q.spans = slices.Replace(q.spans, lo, hi, rest...)
	ss.markDirty(s)
	if ss.filling {
		ss.checkFilling(s)
	}
}

// replaceStart replaces a span of a holder with what is left of it.
func (l *broadcastLog) replaceStart(ss *session, start uint64, left []uint64) {
	starts := l.holders[ss]
	switch i, _ := slices.BinarySearch(starts, start); {
	case i > 0 || len(left) > 0:
		l.holders[ss] = slices.Replace(starts, i, i+1, left...)
	case len(starts) > 1:
		l.holders[ss] = starts[1:] // without a copy, so that removing all takes linear time
	default:
		delete(l.holders, ss)
	}
}

// releaseSpan releases the session's copies of the messages in a span.
func (ss *session) releaseSpan(s *Shard, sp span) {
	q, before := ss.box.logged, sp.log.Sum()
	size, err := sp.log.Release(sp.pos, sp.pos+sp.n, false)
	s.fail(err)
	for _, r := range q.kept.cut(sp.seq, sp.end()) {
		kept := sp.within(r.From, r.To+1)
		more, err := sp.log.Release(kept.pos, kept.pos+kept.n, true)
		s.fail(err)
		size = size.Plus(more)
	}
	if sp.log.Sum() != before {
		s.touchLog(sp.log)
	}
	if expired := sp.n - size.Count; expired > 0 {
		ss.lost(s).Expired += expired
	}
	q.size = q.size.Minus(size)
	s.queues.countRemoved(ss.tenant, size)
}

// finishLogged removes the sequences in [from, to) from the logged part of a detached session, in any state.
func (ss *session) finishLogged(s *Shard, from, to uint64) {
	if n := ss.box.logged.received.cut(from, to).size(); n > 0 {
		s.queues.messages -= n
		s.queues.received -= n
		ss.markDirty(s)
	}
	ss.removeSpans(s, from, to)
}

// ackLogged applies an Ack to the logged part of a detached session.
func (ss *session) ackLogged(s *Shard, a *command.Ack) {
	b := ss.box
	for _, r := range a.Done {
		ss.finishLogged(s, r.From, min(r.To, b.next)+1)
	}
	for _, r := range a.Received {
		var received rangeSet
		for seq, e := range b.loggedIn(r.From, min(r.To, b.next)+1, func(err error) { s.fail(err) }) {
			if entryBits(e.Flags)&bitQoS2 != 0 {
				received.add(seq)
				b.logged.received.add(seq)
				s.queues.messages++
				s.queues.received++
			}
		}
		for _, run := range received {
			ss.removeSpans(s, run.From, run.To+1)
		}
	}
	ss.trimSpans(s)
}
