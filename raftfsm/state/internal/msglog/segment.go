package msglog

import "container/heap"

// segment is the summary of a run of entries. It takes 64 bytes, and is all that most segments have in memory.
type segment struct {
	first     uint64
	sum       uint64
	liveBytes uint64 // of the entries that have not expired
	due       int64  // when the next entry expires, or 0
	copies    uint64 // of all entries
	// detail is nil unless the segment has changed since it was stored, or its entries differ in their copies.
	detail *detail
	// whole is the number of copies of each live entry. Most consumers hold all of them, and change only whole.
	whole int32
	// margin is at most the number of copies of any entry that has some. It spares most releases a search.
	margin       int32
	place        int32 // in Log.expiring, while due is not 0
	length, live uint8 // the numbers of all entries, and of those that have not expired
	dirty        bool  // in Set.dirty
	unswept      bool  // in Set.unswept
}

// detail is what a segment knows of each entry.
type detail struct {
	entries []Entry // nil unless the segment is dirty
	extra   []int32 // the copies of each entry in addition to whole; may be negative
}

// summarize returns the segment of a record. It has no copies, and is not scheduled.
func summarize(r *Record) *segment {
	s := &segment{first: r.First}
	for i := range r.Entries {
		s.add(&r.Entries[i])
	}
	return s
}

func (s *segment) end() uint64 { return s.first + uint64(s.length) }

// add counts a new last entry, and returns the change of the checksum.
func (s *segment) add(e *Entry) uint64 {
	change := e.checksum(s.end())
	s.sum += change
	s.length++
	if !e.Expired {
		s.live++
		s.liveBytes += e.Bytes
	}
	return change
}

// expire marks an entry of a dirty segment, and returns the change of the checksum.
func (s *segment) expire(pos uint64) uint64 {
	e := &s.detail.entries[pos-s.first]
	before := e.checksum(pos)
	e.Expired = true
	s.detail.extra[pos-s.first] += s.whole
	change := e.checksum(pos) - before
	s.sum += change
	s.live--
	s.liveBytes -= e.Bytes
	return change
}

// earlier returns the earlier of two times, of which 0 means never.
func earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

func earliestDue(entries []Entry) (at int64) {
	for i := range entries {
		at = earlier(at, entries[i].due())
	}
	return at
}

// expiring is a heap of the segments with an entry that will expire, by its time and then by position.
type expiring []*segment

func (h expiring) Len() int { return len(h) }

func (h expiring) Less(i, j int) bool {
	return h[i].due < h[j].due || h[i].due == h[j].due && h[i].first < h[j].first
}

func (h expiring) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = int32(i), int32(j)
}

func (h *expiring) Push(x any) {
	seg := x.(*segment)
	seg.place = int32(len(*h))
	*h = append(*h, seg)
}

func (h *expiring) Pop() any {
	last := len(*h) - 1
	seg := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return seg
}

// schedule changes the time at which a segment is due, which may be 0.
func (h *expiring) schedule(seg *segment, at int64) {
	was := seg.due
	switch seg.due = at; {
	case at == was:
	case was == 0:
		heap.Push(h, seg)
	case at == 0:
		heap.Remove(h, int(seg.place))
	default:
		heap.Fix(h, int(seg.place))
	}
}
