package msglog

import "slices"

// Set tracks what the logs of one store need written and deleted. The zero value is empty.
type Set struct {
	entries        int
	dirty, unswept []*Segment
}

// Open returns a log without segments, whose next entry gets the position next.
func (s *Set) Open(id, next uint64) *Log { return &Log{set: s, id: id, next: next} }

// Entries returns the number of entries in all segments that are not freed.
func (s *Set) Entries() int { return s.entries }

func (s *Set) touch(seg *Segment) {
	if !seg.dirty {
		seg.dirty = true
		s.dirty = append(s.dirty, seg)
	}
}

// TakeDirty returns the segments that have changed since the last call. It includes freed ones, because an
// outdated record could show an expired entry as live until it is deleted.
func (s *Set) TakeDirty() []*Segment {
	dirty := s.dirty
	s.dirty = nil
	for _, seg := range dirty {
		seg.dirty = false
	}
	return dirty
}

// Discard leaves the entries of a segment that have no copies to Sweep. Callers use it for a stored segment that
// belongs to no log.
func (s *Set) Discard(seg *Segment) {
	if !seg.unswept {
		seg.unswept = true
		s.unswept = append(s.unswept, seg)
	}
}

// Unswept returns the number of segments that wait for Sweep.
func (s *Set) Unswept() int { return len(s.unswept) }

// Sweep handles up to limit segments. It returns the entries whose messages are no longer needed, and the freed
// segments. In one batch, the caller releases those messages, writes the dirty segments and then deletes the freed ones.
func (s *Set) Sweep(limit int) (unused []Entry, freed []*Segment) {
	n := min(limit, len(s.unswept))
	for _, seg := range s.unswept[:n] {
		unused, seg.unswept = seg.takeUnused(unused), false
		if seg.copies == 0 {
			freed = append(freed, seg)
		} else {
			s.touch(seg)
		}
	}
	s.unswept = slices.Delete(s.unswept, 0, n)
	return unused, freed
}
