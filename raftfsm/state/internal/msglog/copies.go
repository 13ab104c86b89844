package msglog

import "math"

// counts are the copies that consumers hold of a segment's entries. Most consumers hold all live entries, which
// changes only whole.
type counts struct {
	copies uint64  // of all entries
	whole  int32   // of each live entry
	extra  []int32 // by entry, in addition to whole; may be negative
	// margin is at most the number of copies of any entry that has some. It spares most releases a search.
	margin int32
}

func (s *Segment) copiesOf(i int) int32 {
	if s.Entries[i].Expired {
		return s.extra[i]
	}
	return s.whole + s.extra[i]
}

// count adds n copies to the expired or to the live entries in [from, to), and returns the size of those entries.
func (s *Segment) count(from, to uint64, expired bool, n int32) (size Size) {
	if !expired && from <= s.First && to >= s.end() {
		s.whole += n
		return s.live
	}
	for pos := max(from, s.First); pos < min(to, s.end()); pos++ {
		if e := &s.Entries[pos-s.First]; e.Expired == expired {
			s.extra[pos-s.First] += n
			size = size.Plus(e.Size())
		}
	}
	return size
}

// findUnused reports whether an entry without copies still names its message, and computes margin again.
func (s *Segment) findUnused() (found bool) {
	s.margin = math.MaxInt32
	for i := range s.Entries {
		if n := s.copiesOf(i); n > 0 {
			s.margin = min(s.margin, n)
		} else if s.Entries[i].Message != 0 {
			found = true
		}
	}
	return found
}

// takeUnused appends the entries without copies that still name their messages, and clears those names.
func (s *Segment) takeUnused(unused []Entry) []Entry {
	for i := range s.Entries {
		if e := &s.Entries[i]; e.Message != 0 && s.copiesOf(i) == 0 {
			unused = append(unused, *e)
			e.Message = 0
		}
	}
	return unused
}
