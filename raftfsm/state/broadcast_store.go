package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// sweepSegments is how many segments one write-back sweeps.
const sweepSegments = 64

// broadcasts writes the logs that have changed, and deletes some of what no session needs.
func (w *writer) broadcasts() error {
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
	unswept, err := s.logs.set.ReadUnswept(sweepSegments)
	if err != nil {
		return err
	}
	s.mu.Lock() // other goroutines read entries and call Sweeping
	unused, freed := s.logs.set.Sweep(unswept)
	s.mu.Unlock()
	for seg := range s.logs.set.Dirty {
		w.set(keyU64s(w.key[:0], keySegment, seg.Log, seg.First), seg.Append(w.val[:0]))
	}
	for _, seg := range freed {
		w.b.Delete(keyU64s(w.key[:0], keySegment, seg.Log, seg.First))
	}
	for _, e := range unused {
		w.sweepEntry(0, &entryInfo{size: e.Bytes, shared: e.Message, large: e.Payload})
	}
	return nil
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

// segmentSource reads the segments of logs from a store.
func segmentSource(store Store) msglog.Source {
	return func(ref msglog.Ref) ([]msglog.Entry, error) {
		v, err := store.Get(keyU64s(nil, keySegment, ref.Log, ref.First))
		if err != nil {
			return nil, fmt.Errorf("read segment %d of broadcast log %d: %w", ref.First, ref.Log, notThere(err))
		}
		entries, err := ref.Decode(v)
		if err != nil {
			return nil, fmt.Errorf("read segment %d of broadcast log %d: %w: %w", ref.First, ref.Log, err, ErrCorrupt)
		}
		return entries, nil
	}
}

func decodeSegment(seg *msglog.Record, k, v []byte) error {
	if len(k) != 17 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	seg.Log, seg.First = beUint64(k[1:]), beUint64(k[9:])
	if err := seg.Decode(v); err != nil {
		return fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	return nil
}

func (s *Shard) loadSegment(k, v []byte) error {
	seg := &s.logs.record
	if err := decodeSegment(seg, k, v); err != nil {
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
	hold := func(sp span, expired bool) {
		size, err := sp.log.Hold(sp.pos, sp.pos+sp.n, expired)
		s.fail(err)
		q.size = q.size.Plus(size)
	}
	for _, sp := range q.spans {
		sp.log.holders[ss] = append(sp.log.holders[ss], sp.seq)
		hold(sp, false)
		for i := q.kept.find(sp.seq); i < len(q.kept) && q.kept[i].From < sp.end(); i++ {
			hold(sp.within(q.kept[i].From, q.kept[i].To+1), true)
		}
	}
	if l := q.log; l != nil {
		for i := range l.subs {
			if _, ok := ss.findSub(l.subs[i].filter); !ok {
				return fmt.Errorf("%s lacks a subscription of its broadcast log: %w", ss.label(), ErrCorrupt)
			}
		}
		l.add(ss)
		hold(ss.box.openSpan(), false)
	}
	s.queues.countQueued(ss.tenant, q.size)
	s.queues.messages += q.received.size()
	s.queues.received += q.received.size()
	return s.fatal
}

// deriveLogs runs after deriveLogged. Without the checksum, a missing segment would pass for one that has expired.
func (s *Shard) deriveLogs() error {
	for id, l := range s.logs.byID {
		if s.fail(l.Loaded()) {
			return s.fatal
		}
		if l.Sum() != l.loadedSum {
			return fmt.Errorf("the segments of broadcast log %d do not match its record: %w", id, ErrCorrupt)
		}
		s.rehashLog(l)
		s.logs.expires(l.NextExpiry())
	}
	return nil
}
