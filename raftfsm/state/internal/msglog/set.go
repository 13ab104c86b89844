package msglog

import "slices"

// Set tracks what the logs of one store need written and deleted. The zero value is empty.
type Set struct {
	entries      int
	dirty, freed []*Segment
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

// Discard frees a stored segment that belongs to no log.
func (s *Set) Discard(seg *Segment) { s.freed = append(s.freed, seg) }

// Freed returns the number of segments whose records are still to be deleted.
func (s *Set) Freed() int { return len(s.freed) }

// TakeFreed returns up to limit of those segments. The caller writes the dirty ones before it deletes these.
func (s *Set) TakeFreed(limit int) []*Segment {
	taken := slices.Clone(s.freed[:min(limit, len(s.freed))])
	s.freed = slices.Delete(s.freed, 0, len(taken))
	return taken
}
