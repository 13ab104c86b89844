package journal

import (
	"container/heap"
	"math"
	"strings"
)

// maxPageBytes bounds the strings in a page.
const maxPageBytes = 2 << 20

// results collects the first records in the order of a query, which arrive in any order. It is a heap with the
// last of them on top.
type results struct {
	descending bool
	limit      int
	records    []Record
	bytes      int
	// full reports that a record did not fit. cutoff is the first such record.
	full   bool
	cutoff Cursor
}

// precedes reports whether a comes before b in the order of the query.
func (p *results) precedes(a, b Cursor) bool {
	if p.descending {
		return b.before(a)
	}
	return a.before(b)
}

// justBefore returns a cursor that precedes the records at this time, and follows all others that precede them.
// No record has Seq 0.
func (p *results) justBefore(at int64) Cursor {
	if p.descending {
		return Cursor{At: at, Seq: math.MaxUint64}
	}
	return Cursor{At: at}
}

// wants reports whether a record at this position could still be in the page.
func (p *results) wants(c Cursor) bool { return !p.full || p.precedes(c, p.cutoff) }

// add copies a record that the page wants.
func (p *results) add(r *Record) {
	kept := *r
	for _, s := range kept.texts() {
		*s = strings.Clone(*s)
	}
	p.records, p.bytes = append(p.records, kept), p.bytes+kept.textBytes()
	heap.Fix(p, len(p.records)-1)
	for len(p.records) > p.limit || p.bytes > maxPageBytes {
		p.full, p.cutoff = true, p.records[0].Cursor()
		p.bytes -= p.records[0].textBytes()
		heap.Pop(p)
	}
}

// sorted returns the records in order.
func (p *results) sorted() []Record {
	all := p.records
	for p.Len() > 0 {
		heap.Pop(p) // moves the last record behind the heap
	}
	return all
}

func (p *results) Len() int      { return len(p.records) }
func (p *results) Swap(a, b int) { p.records[a], p.records[b] = p.records[b], p.records[a] }
func (p *results) Push(r any)    { p.records = append(p.records, r.(Record)) }

func (p *results) Less(a, b int) bool {
	return p.precedes(p.records[b].Cursor(), p.records[a].Cursor())
}

func (p *results) Pop() any {
	p.records = p.records[:len(p.records)-1]
	return nil
}

func (r *Record) texts() [10]*string {
	return [...]*string{&r.Tenant, &r.Client, &r.Publisher, &r.Topic, &r.Reason, &r.Detail, &r.User, &r.Address, &r.Listener, &r.Share}
}

func (r *Record) textBytes() (n int) {
	for _, s := range r.texts() {
		n += len(*s)
	}
	return n
}
