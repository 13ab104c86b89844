package msglog

import "iter"

// Scan yields the entries in [from, to) that are not freed, including expired ones. The log must not change
// meanwhile. If a record cannot be read, Scan calls fail and stops.
func (l *Log) Scan(from, to uint64, fail func(error)) iter.Seq2[uint64, *Entry] {
	return func(yield func(uint64, *Entry) bool) {
		lo, hi := l.overlap(from, to)
		for _, seg := range l.segments[lo:hi] {
			entries, err := l.set.read(l.id, seg)
			if err != nil {
				fail(err)
				return
			}
			for pos := max(from, seg.first); pos < min(to, seg.end()); pos++ {
				if !yield(pos, &entries[pos-seg.first]) {
					return
				}
			}
		}
	}
}

// FirstLive returns the first position in [from, to) whose entry is neither freed nor expired, or to. It reads only
// segments that have both live and expired entries.
func (l *Log) FirstLive(from, to uint64) (uint64, error) {
	lo, hi := l.overlap(from, to)
	for _, seg := range l.segments[lo:hi] {
		if seg.live == seg.length {
			return max(from, seg.first), nil
		}
		if seg.live == 0 {
			continue
		}
		entries, err := l.set.read(l.id, seg)
		if err != nil {
			return to, err
		}
		for pos := max(from, seg.first); pos < min(to, seg.end()); pos++ {
			if !entries[pos-seg.first].Expired {
				return pos, nil
			}
		}
	}
	return to, nil
}

// Held reports whether a consumer has a copy of an entry that Scan or Expiring has returned.
func (l *Log) Held(pos uint64, e *Entry) bool {
	lo, _ := l.overlap(pos, pos+1)
	seg := l.segments[lo]
	return seg.copiesOf(int(pos-seg.first), e) > 0
}

// Prefetch is the read of a record that is not in memory.
type Prefetch struct {
	set     *Set
	ref     Ref
	version uint64
}

// AppendPrefetches appends the reads that a Scan of [from, to) would need for its first n live entries, and returns
// how many of the n are left. The count is approximate.
func (l *Log) AppendPrefetches(list []Prefetch, from, to uint64, n int) ([]Prefetch, int) {
	lo, hi := l.overlap(from, to)
	for i := lo; i < hi && n > 0; i++ {
		seg := listed{l.segments[i], l.id}
		if entries, version := l.set.cache.get(seg.key()); entries == nil && !seg.dirty {
			list = append(list, Prefetch{l.set, seg.ref(), version})
		}
		n -= max(1, int(seg.live)-int(from-min(from, seg.first)))
	}
	return list, n
}

// Run reads the record into the cache. It may run while the log changes, and so it ignores errors: a record may be
// gone by now, and a Scan that needs it reads it again.
func (p Prefetch) Run() { _, _ = p.set.readStored(p.ref, p.version) }
