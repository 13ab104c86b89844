package audit

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	// entryOverhead approximates what an entry needs in addition to its text.
	entryOverhead = 200
	// batchBytes bounds a reply to a pull, and a line of the file.
	batchBytes = 256 << 10
)

// poolOf names the entries that share a retention limit with e, as CLASS/CALLERS. Requests without an outcome
// have pools of their own, so one that is refused later has not displaced a change in the meantime.
func poolOf(e *view.AuditEntry) (name string, limit int) {
	callers := "operator"
	if e.Tenant != "" {
		callers = "tenant"
	} else if e.Role == "admin" {
		callers = "admin"
	}
	name = e.Class + "/" + callers
	switch {
	case e.Result == view.AuditUnknown:
		return name + "/" + view.AuditUnknown, 1 << 20
	case e.Class == view.AuditChange && callers == "admin":
		return name, 16 << 20
	case e.Class == view.AuditChange:
		return name, 8 << 20
	case e.Class == view.AuditRead:
		return name, 4 << 20
	}
	return name, 512 << 10
}

func sizeOf(e *view.AuditEntry) int {
	return entryOverhead + len(e.ID) + len(e.Node) + len(e.Actor) + len(e.Tenant) + len(e.Address) + len(e.Action) +
		len(e.Target) + len(e.Subject) + len(e.Operation)
}

func hashOf(e *view.AuditEntry) uint64 {
	sum := sha256.Sum256([]byte(e.ID + " " + e.Result))
	return binary.BigEndian.Uint64(sum[:])
}

// cutoff has the highest ID and the latest time of the entries that were deleted from a pool.
type cutoff struct {
	ID string    `json:"id"`
	At time.Time `json:"at"`
}

// batch is a part of a set, on disk or on the wire.
type batch struct {
	Entries []*view.AuditEntry `json:"entries,omitempty"`
	Cutoffs map[string]cutoff  `json:"cutoffs,omitempty"`
	// Damaged means that the copy from which the batch comes has lost entries.
	Damaged bool `json:"damaged,omitempty"`
}

type item struct {
	entry *view.AuditEntry // immutable, and nil once it is deleted
	seq   uint64
}

type pool struct {
	items []*item // sorted by ID
	bytes int
}

func (p *pool) index(id string) int {
	return sort.Search(len(p.items), func(i int) bool { return p.items[i].entry.ID >= id })
}

// set is one node's copy of the audit log. Sets that merge each other's batches converge.
type set struct {
	byID    map[string]*item
	pools   map[string]*pool
	cutoffs map[string]cutoff
	arrived []*item // sorted by seq
	seq     uint64  // counts the arrivals in this process
	digest  uint64  // equal for sets with the same entries
	newest  string  // the highest ID
	bytes   int
	damaged bool
}

func newSet() *set {
	return &set{byID: map[string]*item{}, pools: map[string]*pool{}, cutoffs: map[string]cutoff{}}
}

func (s *set) merge(b *batch) {
	for name, c := range b.Cutoffs {
		s.cut(name, c)
	}
	for _, e := range b.Entries {
		if e != nil {
			s.add(e)
		}
	}
}

// add inserts an entry. An entry with an outcome replaces the one that announced its request.
func (s *set) add(e *view.AuditEntry) {
	if old := s.byID[e.ID]; old != nil {
		if old.entry.Result != view.AuditUnknown || e.Result == view.AuditUnknown {
			return
		}
		s.remove(old)
	}
	name, limit := poolOf(e)
	if e.ID <= s.cutoffs[name].ID {
		s.cut(name, cutoff{e.ID, e.At})
		return
	}
	p := s.pools[name]
	if p == nil {
		p = &pool{}
		s.pools[name] = p
	}
	s.seq++
	it := &item{entry: e, seq: s.seq}
	s.byID[e.ID], s.arrived, s.newest = it, append(s.arrived, it), max(s.newest, e.ID)
	p.items = slices.Insert(p.items, p.index(e.ID), it)
	p.bytes += sizeOf(e)
	s.bytes += sizeOf(e)
	s.digest ^= hashOf(e)
	for p.bytes > limit {
		oldest := p.items[0].entry
		s.cut(name, cutoff{oldest.ID, oldest.At})
	}
	if len(s.arrived) > 2*len(s.byID) {
		s.arrived = slices.DeleteFunc(s.arrived, func(it *item) bool { return it.entry == nil })
	}
}

// cut raises the cutoff of a pool, and deletes the entries up to it.
func (s *set) cut(name string, c cutoff) {
	old := s.cutoffs[name]
	c = cutoff{max(c.ID, old.ID), later(c.At, old.At)}
	for p := s.pools[name]; p != nil && len(p.items) > 0 && p.items[0].entry.ID <= c.ID; {
		c.At = later(c.At, p.items[0].entry.At)
		s.remove(p.items[0])
	}
	s.cutoffs[name] = c
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (s *set) remove(it *item) {
	e := it.entry
	name, _ := poolOf(e)
	p := s.pools[name]
	if i := p.index(e.ID); i == 0 {
		p.items = p.items[1:]
	} else {
		p.items = slices.Delete(p.items, i, i+1)
	}
	p.bytes -= sizeOf(e)
	s.bytes -= sizeOf(e)
	s.digest ^= hashOf(e)
	delete(s.byID, e.ID)
	it.entry = nil
}

// since returns a batch of the entries that arrived after seq, and the position after that batch.
func (s *set) since(seq uint64) (b batch, next uint64) {
	b = batch{Cutoffs: maps.Clone(s.cutoffs), Damaged: s.damaged}
	size := 0
	for _, it := range s.arrived[sort.Search(len(s.arrived), func(i int) bool { return s.arrived[i].seq > seq }):] {
		if it.entry == nil {
			continue
		}
		b.Entries = append(b.Entries, it.entry)
		if size += sizeOf(it.entry); size >= batchBytes {
			return b, it.seq
		}
	}
	return b, s.seq
}

// page lists the selected entries, newest first.
func (s *set) page(q *view.Query) view.Page[view.AuditEntry] {
	page, limit := view.Page[view.AuditEntry]{Count: -1, Expired: s.expired(&q.Audit)}, max(q.Limit, 1)
	for _, p := range s.pools {
		end := len(p.items)
		if q.After != "" {
			end = p.index(q.After)
		}
		for i, found := end-1, 0; i >= 0 && found <= limit; i-- {
			if e := p.items[i].entry; q.Audit.Matches(e) {
				page.Items = append(page.Items, *e)
				found++
			}
		}
	}
	slices.SortFunc(page.Items, func(a, b view.AuditEntry) int { return strings.Compare(b.ID, a.ID) })
	if len(page.Items) > limit {
		page.Items, page.Next = page.Items[:limit], page.Items[limit-1].ID
	}
	return page
}

// expired names the pools that have deleted entries which f may select.
func (s *set) expired(f *view.AuditFilter) (out []view.AuditExpiry) {
	for _, name := range slices.Sorted(maps.Keys(s.cutoffs)) {
		class, callers, _ := strings.Cut(strings.TrimSuffix(name, "/"+view.AuditUnknown), "/")
		if at := s.cutoffs[name].At; !at.Before(f.Since) && (f.Class == "" || f.Class == class) {
			out = append(out, view.AuditExpiry{Class: class, Callers: callers, Until: at})
		}
	}
	return out
}
