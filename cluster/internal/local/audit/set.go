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

// poolOf names the entries that expire in order with e. Each tenant has its own pools of changes and reads,
// named GROUP:TENANT.
func poolOf(e *view.AuditEntry) string {
	group, _ := groupOf(e)
	if e.Tenant != "" && (e.Class == view.AuditChange || e.Class == view.AuditRead) {
		return group + ":" + e.Tenant
	}
	return group
}

// groupOf names the entries that share a retention limit with e, as CLASS/CALLERS. Requests without an outcome
// have groups of their own, so one that is refused later has not displaced a change in the meantime.
func groupOf(e *view.AuditEntry) (name string, limit int) {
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
		len(e.Target) + len(e.Subject) + len(e.Operation) + len(e.ActorName)
}

func hashOf(e *view.AuditEntry) uint64 {
	sum := sha256.Sum256([]byte(e.ID + " " + e.Result))
	return binary.BigEndian.Uint64(sum[:])
}

// cutoff has the highest ID and the latest time of the entries that were deleted from a pool.
type cutoff struct {
	ID  string    `json:"id"`
	At  time.Time `json:"at"`
	seq uint64    // the position of the set when the cutoff last changed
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
	group string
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
	used    map[string]int // bytes by group
	arrived []*item        // sorted by seq
	seq     uint64         // counts the arrivals in this process
	digest  uint64         // equal for sets with the same entries
	newest  string         // the highest ID
	bytes   int
	damaged bool
}

func newSet() *set {
	return &set{byID: map[string]*item{}, pools: map[string]*pool{}, cutoffs: map[string]cutoff{}, used: map[string]int{}}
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
	name := poolOf(e)
	group, limit := groupOf(e)
	if e.ID <= s.cutoffs[name].ID {
		s.cut(name, cutoff{ID: e.ID, At: e.At})
		return
	}
	p := s.pools[name]
	if p == nil {
		p = &pool{group: group}
		s.pools[name] = p
	}
	s.seq++
	it := &item{entry: e, seq: s.seq}
	s.byID[e.ID], s.arrived, s.newest = it, append(s.arrived, it), max(s.newest, e.ID)
	p.items = slices.Insert(p.items, p.index(e.ID), it)
	p.bytes += sizeOf(e)
	s.used[group] += sizeOf(e)
	s.bytes += sizeOf(e)
	s.digest ^= hashOf(e)
	for s.used[group] > limit {
		oldest := s.largest(group).items[0].entry
		s.cut(poolOf(oldest), cutoff{ID: oldest.ID, At: oldest.At})
	}
	if len(s.arrived) > 2*len(s.byID) {
		s.arrived = slices.DeleteFunc(s.arrived, func(it *item) bool { return it.entry == nil })
	}
}

// largest returns the pool of a group that has the most bytes. Among equal ones, every node chooses the same.
func (s *set) largest(group string) *pool {
	best, bestName := &pool{}, ""
	for name, p := range s.pools {
		if p.group == group && (p.bytes > best.bytes || p.bytes == best.bytes && name < bestName) {
			best, bestName = p, name
		}
	}
	return best
}

// cut raises the cutoff of a pool, and deletes the entries up to it.
func (s *set) cut(name string, c cutoff) {
	old := s.cutoffs[name]
	c = cutoff{ID: max(c.ID, old.ID), At: later(c.At, old.At), seq: s.seq}
	for p := s.pools[name]; p != nil && len(p.items) > 0 && p.items[0].entry.ID <= c.ID; {
		c.At = later(c.At, p.items[0].entry.At)
		s.remove(p.items[0])
	}
	if c.ID != old.ID || !c.At.Equal(old.At) {
		s.cutoffs[name] = c
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (s *set) remove(it *item) {
	e := it.entry
	name := poolOf(e)
	p := s.pools[name]
	if i := p.index(e.ID); i == 0 {
		p.items = p.items[1:]
	} else {
		p.items = slices.Delete(p.items, i, i+1)
	}
	if len(p.items) == 0 {
		delete(s.pools, name)
	}
	p.bytes -= sizeOf(e)
	s.used[p.group] -= sizeOf(e)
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

// expired names the groups that have deleted entries which f may select.
func (s *set) expired(f *view.AuditFilter) (out []view.AuditExpiry) {
	until := map[string]time.Time{}
	for name, c := range s.cutoffs {
		group, _, _ := strings.Cut(name, ":")
		group = strings.TrimSuffix(group, "/"+view.AuditUnknown)
		until[group] = later(until[group], c.At)
	}
	for _, group := range slices.Sorted(maps.Keys(until)) {
		class, callers, _ := strings.Cut(group, "/")
		if at := until[group]; !at.Before(f.Since) && (f.Class == "" || f.Class == class) {
			out = append(out, view.AuditExpiry{Class: class, Callers: callers, Until: at})
		}
	}
	return out
}
