package filterset

import "iter"

// Set is a set of topic filters, none of which is empty. The zero value has none.
// Most devices have one filter, and a map for it would take 340 bytes of each connection.
type Set struct {
	one  string // "" if this place is free
	more map[string]struct{}
}

// Has says whether filter is in the set.
func (s *Set) Has(filter string) bool {
	_, ok := s.more[filter]
	return ok || filter == s.one && filter != ""
}

// Add puts filter into the set.
func (s *Set) Add(filter string) {
	switch {
	case s.Has(filter):
	case s.one == "":
		s.one = filter
	case s.more == nil:
		s.more = map[string]struct{}{filter: {}}
	default:
		s.more[filter] = struct{}{}
	}
}

// Delete takes filter out of the set. A loop over All may call it.
func (s *Set) Delete(filter string) {
	if filter == s.one {
		s.one = ""
	}
	delete(s.more, filter)
}

// Len is the number of filters.
func (s *Set) Len() int { return len(s.more) + min(len(s.one), 1) }

// All yields the filters in no defined order.
func (s *Set) All() iter.Seq[string] {
	return func(yield func(string) bool) {
		if s.one != "" && !yield(s.one) {
			return
		}
		for filter := range s.more {
			if !yield(filter) {
				return
			}
		}
	}
}
