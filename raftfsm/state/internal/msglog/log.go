package msglog

import (
	"cmp"
	"iter"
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
	set      *Set
	id, next uint64
	segments []*Segment // by position, with gaps where segments were freed
	expiring []*Segment // those with an entry that will expire, by its time and then by position
	appended Size
	sum      uint64
}

// ID returns the number of the log in its Set.
func (l *Log) ID() uint64 { return l.id }

// Next returns the position that the next entry will get.
func (l *Log) Next() uint64 { return l.next }

// Appended returns the size of all entries that were appended since the log was opened.
func (l *Log) Appended() Size { return l.appended }

// Sum returns a checksum of the segments that are not freed. It leaves out Entry.Message.
func (l *Log) Sum() uint64 { return l.sum }

// Append adds an entry of which consumers hold the given number of copies, at least one.
func (l *Log) Append(e Entry, copies uint64) {
	if n := len(l.segments); n == 0 || l.segments[n-1].end() != l.next || !l.segments[n-1].fits(&e) {
		l.segments = append(l.segments, &Segment{Log: l.id, First: l.next})
	}
	seg := l.segments[len(l.segments)-1]
	l.sum += seg.add(e)
	l.schedule(seg, seg.nextExpiry())
	seg.copies += copies
	seg.extra[l.next-seg.First] += int32(copies)
	seg.margin = 0
	l.next++
	l.appended = l.appended.Plus(e.Size())
	l.set.entries++
	l.set.touch(seg)
}

// overlap returns the range of indexes of the segments that have a position in [from, to).
func (l *Log) overlap(from, to uint64) (lo, hi int) {
	if from >= to {
		return 0, 0
	}
	lo = sort.Search(len(l.segments), func(i int) bool { return l.segments[i].end() > from })
	hi = sort.Search(len(l.segments), func(i int) bool { return l.segments[i].First >= to })
	return lo, hi
}

// Scan yields the entries in [from, to) that are not freed, including expired ones. The log must not change
// meanwhile.
func (l *Log) Scan(from, to uint64) iter.Seq2[uint64, *Entry] {
	return func(yield func(uint64, *Entry) bool) {
		lo, hi := l.overlap(from, to)
		for _, seg := range l.segments[lo:hi] {
			for pos := max(from, seg.First); pos < min(to, seg.end()); pos++ {
				if !yield(pos, &seg.Entries[pos-seg.First]) {
					return
				}
			}
		}
	}
}

// Held reports whether a consumer has a copy of an entry that Scan has yielded.
func (l *Log) Held(pos uint64) bool {
	lo, _ := l.overlap(pos, pos+1)
	seg := l.segments[lo]
	return seg.copiesOf(int(pos-seg.First)) > 0
}

// Hold takes one copy of each entry in [from, to) whose field Expired has the given value, and returns their size.
func (l *Log) Hold(from, to uint64, expired bool) (total Size) {
	lo, hi := l.overlap(from, to)
	for _, seg := range l.segments[lo:hi] {
		size := seg.count(from, to, expired, 1)
		seg.copies += size.Count
		total = total.Plus(size)
	}
	return total
}

// Release is the opposite of Hold.
func (l *Log) Release(from, to uint64, expired bool) (total Size) {
	lo, hi := l.overlap(from, to)
	for _, seg := range l.segments[lo:hi] {
		size := seg.count(from, to, expired, -1)
		seg.margin--
		seg.copies -= size.Count
		total = total.Plus(size)
	}
	l.free(lo, hi)
	return total
}

// free frees the segments without copies in a range of indexes, and notes which of the others need a sweep.
func (l *Log) free(lo, hi int) {
	kept := slices.DeleteFunc(l.segments[lo:hi], func(seg *Segment) bool {
		if seg.copies > 0 {
			if seg.margin <= 0 && seg.findUnused() {
				l.set.Discard(seg)
			}
			return false
		}
		l.sum -= seg.sum
		l.schedule(seg, 0)
		l.set.entries -= len(seg.Entries)
		l.set.Discard(seg)
		return true
	})
	l.segments = slices.Delete(l.segments, lo+len(kept), hi)
}

// NextExpiry returns the entry that expires first among those that are not marked yet, or nil.
func (l *Log) NextExpiry() (pos uint64, e *Entry) {
	if len(l.expiring) == 0 {
		return 0, nil
	}
	seg := l.expiring[0]
	return seg.First + uint64(seg.expiring-1), &seg.Entries[seg.expiring-1]
}

// schedule moves a segment to its place in Log.expiring, or removes it if at is 0.
func (l *Log) schedule(seg *Segment, at int64) {
	if at == seg.scheduled {
		return
	}
	place := func() int {
		i, _ := slices.BinarySearchFunc(l.expiring, seg, func(a, b *Segment) int {
			return cmp.Or(cmp.Compare(a.scheduled, b.scheduled), cmp.Compare(a.First, b.First))
		})
		return i
	}
	if seg.scheduled != 0 {
		i := place()
		l.expiring = slices.Delete(l.expiring, i, i+1)
	}
	if seg.scheduled = at; at != 0 {
		l.expiring = slices.Insert(l.expiring, place(), seg)
	}
}

// Expire marks the entry that NextExpiry has returned, and releases some of its copies. Consumers that keep theirs
// release them as expired.
func (l *Log) Expire(pos, released uint64) {
	lo, hi := l.overlap(pos, pos+1)
	seg := l.segments[lo]
	l.sum += seg.expire(pos)
	l.schedule(seg, seg.nextExpiry())
	seg.copies -= released
	seg.extra[pos-seg.First] -= int32(released)
	seg.margin = 0
	l.set.touch(seg)
	l.free(lo, hi)
}

// Load adds a stored segment. Segments must be loaded in the order of their positions.
func (l *Log) Load(seg *Segment) {
	l.segments = append(l.segments, seg)
	l.sum += seg.sum
	l.schedule(seg, seg.nextExpiry())
	l.set.entries += len(seg.Entries)
}

// Loaded frees the loaded segments for which no consumer has called Hold.
func (l *Log) Loaded() { l.free(0, len(l.segments)) }
