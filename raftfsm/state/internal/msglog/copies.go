package msglog

import "math"

// copiesOf returns the number of copies of the entry e, which has the index i.
func (s *segment) copiesOf(i int, e *Entry) (n int32) {
	if s.detail != nil {
		n = s.detail.extra[i]
	}
	if !e.Expired {
		n += s.whole
	}
	return n
}

// expand lets the entries differ in their copies.
func (s *segment) expand() {
	if s.detail == nil {
		s.detail = &detail{extra: make([]int32, s.length)}
	}
}

// collapse drops the detail of a clean segment if all live entries have the same number of copies, and the others
// have none. Details therefore remain only where the range of a consumer begins or ends.
func (s *segment) collapse(entries []Entry) {
	if s.dirty {
		return
	}
	common := int32(-1)
	for i := range entries {
		switch n := s.copiesOf(i, &entries[i]); {
		case entries[i].Expired:
			if n != 0 {
				return
			}
		case common < 0:
			common = n
		case n != common:
			return
		}
	}
	s.whole, s.detail = max(common, 0), nil
}

// count adds n copies to the expired or to the live entries of a segment in [from, to), and returns the size of
// those entries. It reads no record for all live entries of a segment.
func (l *Log) count(s *segment, from, to uint64, expired bool, n int32) (size Size, err error) {
	if !expired && from <= s.first && to >= s.end() {
		s.whole += n
		return Size{uint64(s.live), s.liveBytes}, nil
	}
	entries, err := l.set.read(l.id, s)
	if err != nil {
		return size, err
	}
	s.expand()
	for pos := max(from, s.first); pos < min(to, s.end()); pos++ {
		if e := &entries[pos-s.first]; e.Expired == expired {
			s.detail.extra[pos-s.first] += n
			size = size.Plus(e.Size())
		}
	}
	s.collapse(entries)
	return size, nil
}

// findUnused reports whether a segment that has copies has an entry without one that still names its message. It
// computes margin again.
func (l *Log) findUnused(s *segment) (found bool, err error) {
	if s.detail == nil && s.live == s.length {
		s.margin = s.whole
		return false, nil
	}
	entries, err := l.set.read(l.id, s)
	if err != nil {
		return false, err
	}
	s.margin = math.MaxInt32
	for i := range entries {
		if n := s.copiesOf(i, &entries[i]); n > 0 {
			s.margin = min(s.margin, n)
		} else if entries[i].Message != 0 {
			found = true
		}
	}
	return found, nil
}
