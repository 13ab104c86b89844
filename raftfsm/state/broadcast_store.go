package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// sweepSegments is how many segments one write-back sweeps.
const sweepSegments = 64

// broadcasts writes the logs that have changed, and deletes some of what no session needs.
func (w *writer) broadcasts() {
	s := w.s
	for _, m := range s.logs.cache.unwritten {
		w.message(m)
	}
	for _, l := range s.logs.dirty {
		if l.dirty {
			l.dirty, l.inStore = false, true
			v := putUvarint(putUvarint(putBlob(w.val[:0], l.tenant.name), l.Next()), l.Sum())
			w.set(keyU64(w.key[:0], keyLog, l.ID()), putBlob(v, l.key))
		}
	}
	s.logs.dirty = nil
	s.mu.Lock() // other goroutines read entries and call Sweeping
	unused, freed := s.logs.set.Sweep(sweepSegments)
	s.mu.Unlock()
	for _, seg := range s.logs.set.TakeDirty() {
		w.set(keyU64s(w.key[:0], keySegment, seg.Log, seg.First), seg.Append(w.val[:0]))
	}
	for _, seg := range freed {
		w.b.Delete(keyU64s(w.key[:0], keySegment, seg.Log, seg.First))
	}
	for _, e := range unused {
		w.sweepEntry(0, &entryInfo{size: e.Bytes, shared: e.Message, large: e.Payload})
	}
}

func (s *Shard) loadLog(k, v []byte) error {
	r := recordReader{b: v}
	t, next, checksum, key := s.makeTenant(r.string()), r.uint(), r.uint(), r.blob()
	if len(k) != 9 || t == nil || len(key) == 0 {
		return fmt.Errorf("record %x: %w", k, ErrCorrupt)
	}
	l := s.openLog(t, beUint64(k[1:]), next, key)
	l.loadedSum, l.inStore = checksum, true
	return nil
}

func decodeSegment(k, v []byte) (*msglog.Segment, error) {
	if len(k) != 17 {
		return nil, fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	seg, err := msglog.DecodeSegment(beUint64(k[1:]), beUint64(k[9:]), v)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	return seg, nil
}

func (s *Shard) loadSegment(k, v []byte) error {
	seg, err := decodeSegment(k, v)
	if err != nil {
		return err
	}
	if l := s.logs.byID[seg.Log]; l != nil {
		l.Load(seg)
	} else {
		s.logs.set.Discard(seg)
	}
	return nil
}

// append writes the logged part of a session record: the log and position of the open span, the closed spans, and
// the kept and the received sequences.
func (q *logged) append(dst []byte) []byte {
	attached := uint64(0)
	if q.log != nil {
		attached = q.log.ID()
	}
	dst = putUvarint(putUvarint(putUvarint(dst, attached), q.pos), uint64(len(q.spans)))
	for _, sp := range q.spans {
		dst = putUvarint(putUvarint(putUvarint(putUvarint(dst, sp.log.ID()), sp.seq), sp.pos), sp.n)
	}
	return putRanges(putRanges(dst, q.kept), q.received)
}

func (r *recordReader) logged(logs map[uint64]*broadcastLog) *logged {
	attached := r.uint()
	q := &logged{log: logs[attached], pos: r.uint()}
	r.bad = r.bad || attached != 0 && (q.log == nil || q.pos > q.log.Next())
	for n := r.uint(); n > 0 && !r.bad; n-- {
		sp := span{log: logs[r.uint()], seq: r.uint(), pos: r.uint(), n: r.uint()}
		r.bad = r.bad || sp.log == nil || sp.n == 0 || sp.pos+sp.n > sp.log.Next()
		q.spans = append(q.spans, sp)
	}
	q.kept, q.received = r.ranges(), r.ranges()
	return q
}

// deriveLogged takes the copies of a session that was just loaded, and counts them.
func (ss *session) deriveLogged(s *Shard) error {
	q := ss.box.logged
	if q == nil {
		return nil
	}
	for _, sp := range q.spans {
		sp.log.holders[ss] = append(sp.log.holders[ss], sp.seq)
		q.size = q.size.Plus(sp.log.Hold(sp.pos, sp.pos+sp.n, false))
		for i := q.kept.find(sp.seq); i < len(q.kept) && q.kept[i].From < sp.end(); i++ {
			kept := sp.within(q.kept[i].From, q.kept[i].To+1)
			q.size = q.size.Plus(sp.log.Hold(kept.pos, kept.pos+kept.n, true))
		}
	}
	if l := q.log; l != nil {
		for i := range l.subs {
			if _, ok := ss.findSub(l.subs[i].filter); !ok {
				return fmt.Errorf("%s lacks a subscription of its broadcast log: %w", ss.label(), ErrCorrupt)
			}
		}
		l.add(ss)
		q.size = q.size.Plus(l.Hold(q.pos, l.Next(), false))
	}
	s.queues.countQueued(ss.tenant, q.size)
	s.queues.messages += q.received.size()
	s.queues.received += q.received.size()
	return nil
}

// deriveLogs runs after deriveLogged. Without the checksum, a missing segment would pass for one that has expired.
func (s *Shard) deriveLogs() error {
	for id, l := range s.logs.byID {
		if l.Loaded(); l.Sum() != l.loadedSum {
			return fmt.Errorf("the segments of broadcast log %d do not match its record: %w", id, ErrCorrupt)
		}
		s.rehashLog(l)
		s.logs.expires(l.nextExpiry())
	}
	return nil
}
