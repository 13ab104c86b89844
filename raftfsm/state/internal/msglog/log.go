package msglog

import (
	"cmp"
	"slices"
	"sort"
)

// Size is a number of messages and their bytes. Its arithmetic wraps, so a difference may be kept as an offset.
type Size struct{ Count, Bytes uint64 }

// Plus returns the sum.
func (s Size) Plus(o Size) Size { return Size{s.Count + o.Count, s.Bytes + o.Bytes} }

// Minus returns the difference.
func (s Size) Minus(o Size) Size { return Size{s.Count - o.Count, s.Bytes - o.Bytes} }

// Times returns the size of n copies.
func (s Size) Times(n uint64) Size { return Size{s.Count * n, s.Bytes * n} }

// Log is a sequence of entries, whose positions count from 0. All ranges are half-open.
type Log struct {
	set       *Set
	id, next  uint64
	segments  []*segment // by position, with gaps where segments were freed
	expiring  expiring
	appended  Size
	sum       uint64
	tailBytes uint64 // of all entries of the newest segment
}

// ID returns the number of the log in its Set.
func (l *Log) ID() uint64 { return l.id }

// Segments returns the number of segments, each of which has a summary in memory.
func (l *Log) Segments() int { return len(l.segments) }

// Next returns the position that the next entry will get.
func (l *Log) Next() uint64 { return l.next }

// Appended returns the size of all entries that were appended since the log was opened.
func (l *Log) Appended() Size { return l.appended }

// Sum returns a checksum of the segments that are not freed. It leaves out Entry.Message.
func (l *Log) Sum() uint64 { return l.sum }

// Append adds an entry of which consumers hold the given number of copies, at least one.
func (l *Log) Append(e Entry, copies uint64) error {
	seg, err := l.tailFor(&e)
	if err != nil {
		return err
	}
	d := seg.detail
	d.entries, d.extra = append(d.entries, e), append(d.extra, int32(copies)-seg.whole)
	l.sum += seg.add(&e)
	l.expiring.schedule(seg, earlier(seg.due, e.due()))
	seg.copies += copies
	seg.margin = 0
	l.next++
	l.tailBytes += e.Bytes
	l.appended = l.appended.Plus(e.Size())
	l.set.entries++
	return nil
}

// tailFor returns the segment that takes the next entry, and makes it dirty.
func (l *Log) tailFor(e *Entry) (*segment, error) {
	if n := len(l.segments); n > 0 {
		if seg := l.segments[n-1]; seg.end() == l.next && seg.length < segmentEntries && l.tailBytes+e.Bytes <= segmentBytes {
			return seg, l.edit(seg)
		}
	}
	seg := &segment{first: l.next}
	l.segments, l.tailBytes = append(l.segments, seg), 0
	l.set.touch(l.id, seg, nil)
	return seg, nil
}

// edit makes a segment dirty.
func (l *Log) edit(seg *segment) error {
	entries, err := l.set.read(l.id, seg)
	if err == nil {
		l.set.touch(l.id, seg, entries)
	}
	return err
}

// overlap returns the range of indexes of the segments that have a position in [from, to).
func (l *Log) overlap(from, to uint64) (lo, hi int) {
	if from >= to {
		return 0, 0
	}
	lo = sort.Search(len(l.segments), func(i int) bool { return l.segments[i].end() > from })
	hi = sort.Search(len(l.segments), func(i int) bool { return l.segments[i].first >= to })
	return lo, hi
}

// Hold takes one copy of each entry in [from, to) whose field Expired has the given value, and returns their size.
func (l *Log) Hold(from, to uint64, expired bool) (total Size, _ error) {
	lo, hi := l.overlap(from, to)
	for _, seg := range l.segments[lo:hi] {
		size, err := l.count(seg, from, to, expired, 1)
		if err != nil {
			return total, err
		}
		seg.copies += size.Count
		total = total.Plus(size)
	}
	return total, nil
}

// Release is the opposite of Hold.
func (l *Log) Release(from, to uint64, expired bool) (total Size, _ error) {
	lo, hi := l.overlap(from, to)
	for _, seg := range l.segments[lo:hi] {
		size, err := l.count(seg, from, to, expired, -1)
		if err != nil {
			return total, err
		}
		seg.margin--
		seg.copies -= size.Count
		total = total.Plus(size)
	}
	return total, l.free(lo, hi)
}

// free frees the segments without copies in a range of indexes, and notes which of the others need a sweep.
func (l *Log) free(lo, hi int) (failed error) {
	kept := slices.DeleteFunc(l.segments[lo:hi], func(seg *segment) bool {
		if seg.copies == 0 {
			l.sum -= seg.sum
			l.expiring.schedule(seg, 0)
			l.set.entries -= int(seg.length)
			l.set.discard(l.id, seg)
			return true
		}
		if seg.margin <= 0 {
			found, err := l.findUnused(seg)
			if failed = cmp.Or(failed, err); found {
				l.set.discard(l.id, seg)
			}
		}
		return false
	})
	if lo+len(kept) == 0 {
		l.segments = dropFront(l.segments, hi)
	} else {
		l.segments = slices.Delete(l.segments, lo+len(kept), hi)
	}
	return failed
}

// NextExpiry returns the time at which the first of the entries that are not marked yet expires, or 0.
func (l *Log) NextExpiry() int64 {
	if len(l.expiring) == 0 {
		return 0
	}
	return l.expiring[0].due
}

// Expiring returns that entry, which must exist. Expire must follow.
func (l *Log) Expiring() (pos uint64, _ *Entry, _ error) {
	seg := l.expiring[0]
	if err := l.edit(seg); err != nil {
		return 0, nil, err
	}
	i := slices.IndexFunc(seg.detail.entries, func(e Entry) bool { return e.due() == seg.due })
	return seg.first + uint64(i), &seg.detail.entries[i], nil
}

// Expire marks the entry that Expiring has returned, and releases some of its copies. Consumers that keep theirs
// release them as expired.
func (l *Log) Expire(pos, released uint64) error {
	lo, hi := l.overlap(pos, pos+1)
	seg := l.segments[lo]
	l.sum += seg.expire(pos)
	l.expiring.schedule(seg, earliestDue(seg.detail.entries))
	seg.copies -= released
	seg.detail.extra[pos-seg.first] -= int32(released)
	seg.margin = 0
	return l.free(lo, hi)
}

// Load adds the summary of a stored record. Records must be loaded in the order of their positions.
func (l *Log) Load(r *Record) {
	seg := summarize(r)
	l.segments, l.tailBytes = append(l.segments, seg), 0
	for i := range r.Entries {
		l.tailBytes += r.Entries[i].Bytes
	}
	l.sum += seg.sum
	l.expiring.schedule(seg, earliestDue(r.Entries))
	l.set.entries += len(r.Entries)
}

// Loaded frees the loaded segments for which no consumer has called Hold.
func (l *Log) Loaded() error { return l.free(0, len(l.segments)) }
