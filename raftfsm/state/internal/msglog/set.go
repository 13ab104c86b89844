package msglog

import "slices"

// Source returns the entries of a stored record, which it gets from Ref.Decode. Calls may be concurrent.
type Source func(Ref) ([]Entry, error)

// Set tracks what the logs of one store need written and deleted, and caches their entries.
type Set struct {
	source         Source
	cache          cache
	entries        int
	dirty, unswept []listed
}

// listed is a segment with the ID of its log.
type listed struct {
	*segment
	log uint64
}

func (s listed) key() Key { return Key{s.log, s.first} }

func (s listed) ref() Ref { return Ref{s.key(), s.sum, s.length} }

// NewSet returns an empty set that caches nothing.
func NewSet(source Source) *Set { return &Set{source: source} }

// LimitCache sets how many bytes the entries of unchanged segments may take in memory.
func (s *Set) LimitCache(bytes int) { s.cache.resize(bytes) }

// Open returns a log without segments, whose next entry gets the position next.
func (s *Set) Open(id, next uint64) *Log { return &Log{set: s, id: id, next: next} }

// Entries returns the number of entries in all segments that are not freed.
func (s *Set) Entries() int { return s.entries }

// read returns the entries of a segment, wherever they are. The caller must not change them.
func (s *Set) read(log uint64, seg *segment) ([]Entry, error) {
	if seg.dirty {
		return seg.detail.entries, nil
	}
	ref := listed{seg, log}.ref()
	entries, version := s.cache.get(ref.Key)
	if entries != nil {
		return entries, nil
	}
	return s.readStored(ref, version)
}

func (s *Set) readStored(ref Ref, version uint64) ([]Entry, error) {
	entries, err := s.source(ref)
	if err == nil {
		s.cache.offer(ref.Key, entries, version)
	}
	return entries, err
}

// touch makes a segment with the given entries dirty. It then has a copy of them, which may be changed.
func (s *Set) touch(log uint64, seg *segment, entries []Entry) {
	if !seg.dirty {
		seg.expand()
		seg.dirty, seg.detail.entries = true, slices.Clone(entries)
		s.dirty = append(s.dirty, listed{seg, log})
	}
}

// DirtySegments returns the number of segments that have changed since Written.
func (s *Set) DirtySegments() int { return len(s.dirty) }

// Dirty yields the records of those segments. It includes freed ones, because an outdated record could show an
// expired entry as live until it is deleted.
func (s *Set) Dirty(yield func(Record) bool) {
	for _, seg := range s.dirty {
		if !yield(Record{seg.key(), seg.detail.entries}) {
			return
		}
	}
}

// Written notes that the source has the dirty records, and moves their entries to the cache.
func (s *Set) Written() {
	for _, seg := range s.dirty {
		entries := seg.detail.entries
		seg.dirty, seg.detail.entries = false, nil
		seg.collapse(entries)
		s.cache.written(seg.key(), entries)
	}
	s.dirty = nil
}

// Discard leaves a stored record that belongs to no log to Sweep.
func (s *Set) Discard(r *Record) { s.discard(r.Log, summarize(r)) }

// discard leaves the entries of a segment that have no copies to Sweep.
func (s *Set) discard(log uint64, seg *segment) {
	if !seg.unswept {
		seg.unswept = true
		s.unswept = append(s.unswept, listed{seg, log})
	}
}

// Unswept returns the number of segments that wait for Sweep.
func (s *Set) Unswept() int { return len(s.unswept) }

// ReadUnswept returns the entries of up to limit segments that wait for Sweep.
func (s *Set) ReadUnswept(limit int) ([][]Entry, error) {
	batch := make([][]Entry, min(limit, len(s.unswept)))
	for i := range batch {
		var err error
		if batch[i], err = s.read(s.unswept[i].log, s.unswept[i].segment); err != nil {
			return nil, err
		}
	}
	return batch, nil
}

// Sweep handles the segments that ReadUnswept has just read. It returns the entries whose messages are no longer
// needed, and the freed segments. In one batch, the caller releases those messages, writes the dirty records and then
// deletes the freed ones.
func (s *Set) Sweep(batch [][]Entry) (unused []Entry, freed []Key) {
	for n, entries := range batch {
		seg := s.unswept[n]
		if seg.unswept = false; seg.copies == 0 {
			freed = append(freed, seg.key())
		}
		for i := range entries {
			if e := &entries[i]; e.Message != 0 && seg.copiesOf(i, e) == 0 {
				if unused = append(unused, *e); seg.copies > 0 {
					s.touch(seg.log, seg.segment, entries)
					seg.detail.entries[i].Message = 0
				}
			}
		}
	}
	s.unswept = dropFront(s.unswept, len(batch))
	return unused, freed
}

// dropFront removes the first n elements without moving the others.
func dropFront[T any](list []T, n int) []T {
	if clear(list[:n]); n == len(list) {
		return nil
	}
	return list[n:]
}
