package recording

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// tableBits is the base 2 logarithm of the number of slots in a table.
const tableBits = 10

// table counts similar records, and holds a summary of those above a limit.
type table struct {
	pending atomic.Bool // a slot may have a summary
	slots   [1 << tableBits]slot
}

type slot struct {
	mu sync.Mutex
	counted
	seen    uint32
	summary *journal.Record // nil until a record is left out
	_       [8]byte         // fills the cache line
}

// counted identifies a set of similar records, of which limit are written individually.
type counted struct {
	key    uint64
	second int64 // of a stream: the count restarts when it changes
	// session is 0 for a stream. For a fan-out it is a hash of the client ID. Further records of the first
	// session do not count, because they are identical messages or redeliveries.
	session uint64
	limit   uint32
}

// admit counts a record, and reports whether it is to be written. Otherwise it adds the record to a summary.
func (t *table) admit(j *journal.Journal, c counted, rec *journal.Record, topic []byte) bool {
	var displaced *journal.Record
	s := &t.slots[c.key>>(64-tableBits)]
	s.mu.Lock()
	if s.key != c.key || s.second != c.second {
		displaced = s.summary
		s.counted, s.seen, s.summary = c, 0, nil
	}
	admitted := true
	switch {
	case c.session != 0 && c.session == s.session && s.seen > 0:
	case s.seen < c.limit:
		s.seen++
	default:
		if admitted = false; s.summary == nil {
			s.summary = newSummary(rec, topic, c.session != 0)
			s.summary.Second = c.second
			t.pending.Store(true)
		}
		s.summary.Count += max(rec.Count, 1)
	}
	s.mu.Unlock()
	if displaced != nil {
		j.Append(displaced)
	}
	return admitted
}

// newSummary returns an empty summary of records like rec. It shares no memory with rec, whose strings may be
// part of a network buffer.
func newSummary(rec *journal.Record, topic []byte, fanOut bool) *journal.Record {
	s := &journal.Record{
		Kind: rec.Kind, QoS: rec.QoS, Code: rec.Code, Flags: rec.Flags&journal.Shared | journal.Summary | journal.Tallied,
		Tenant: strings.Clone(rec.Tenant), Publisher: strings.Clone(rec.Publisher), Topic: string(topic),
		Reason: rec.Reason, Detail: rec.Detail,
	}
	if rec.Kind == journal.Dropped && rec.Client == "" {
		s.Flags |= rec.Flags & journal.Retain // only the retained copies were dropped
	}
	if fanOut {
		s.ID, s.Size = rec.ID, rec.Size
	} else {
		s.Client, s.Share = strings.Clone(rec.Client), strings.Clone(rec.Share)
	}
	return s
}

// flush writes all summaries. The counts go on.
func (t *table) flush(j *journal.Journal) {
	if !t.pending.Swap(false) {
		return
	}
	for i := range t.slots {
		s := &t.slots[i]
		s.mu.Lock()
		summary := s.summary
		s.summary = nil
		s.mu.Unlock()
		if summary != nil {
			j.Append(summary)
		}
	}
}
