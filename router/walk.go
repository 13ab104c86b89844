package router

import "slices"

// scan calls fn for all pairs, in no particular order.
func (t *Trie[V]) scan(fn func(filter string, key uint64, v V)) {
	var buf []byte
	for n := range t.nodes.used {
		nd := t.nodes.at(n)
		if nd.set == 0 && nd.multi == 0 {
			continue
		}
		buf = t.spell(buf[:0], n)
		if nd.set != 0 {
			filter := string(buf)
			t.each(nd.set, func(key uint64, v V) { fn(filter, key, v) })
		}
		if nd.multi != 0 {
			filter := spellMulti(buf, n)
			t.each(nd.multi, func(key uint64, v V) { fn(filter, key, v) })
		}
	}
}

// spellMulti returns the filter of the levels of node n with # behind them.
func spellMulti(levels []byte, n uint32) string {
	if n == root {
		return "#"
	}
	return string(levels) + "/#"
}

// spelled returns the filter of node n, or the one that goes on with # there.
func (t *Trie[V]) spelled(n uint32, multi bool) string {
	levels := t.spell(nil, n)
	if multi {
		return spellMulti(levels, n)
	}
	return string(levels)
}

// spell appends the levels of node n.
func (t *Trie[V]) spell(dst []byte, n uint32) []byte {
	size, first := 0, true
	for i := n; i != root; i = t.nodes.at(i).parent {
		size += int(t.nodes.at(i).size) + 1
	}
	if size == 0 {
		return dst
	}
	from := len(dst)
	dst = slices.Grow(dst, size)[:from+size-1]
	for at := len(dst); n != root; n = t.nodes.at(n).parent { // from the last level to the first
		if !first {
			at--
			dst[at] = '/'
		}
		first = false
		label := t.label(n)
		at -= len(label)
		copy(dst[at:], label)
	}
	return dst
}

// filterMarks is a subset of a trie's filters, indexed by the numbers of their sets. A new filter may inherit
// the mark of one that was deleted.
type filterMarks []bool

// mark adds a filter to marks if the trie has it, and returns the updated marks.
func (t *Trie[V]) mark(marks filterMarks, filter string) filterMarks {
	if _, at := t.find(filter); at != nil && *at != 0 {
		marks = append(marks, make(filterMarks, max(0, int(*at)+1-len(marks)))...)
		marks[*at] = true
	}
	return marks
}

// unmarked returns the filters that have this key and no mark, in no particular order.
func (t *Trie[V]) unmarked(marks filterMarks, key uint64) (filters []string) {
	wanted := func(set uint32) bool {
		marked := int(set) < len(marks) && marks[set]
		return set != 0 && !marked && t.findIn(t.sets.at(set-1), key) != nil
	}
	var buf []byte
	for n := range t.nodes.used {
		nd := t.nodes.at(n)
		exact, multi := wanted(nd.set), wanted(nd.multi)
		if !exact && !multi {
			continue
		}
		buf = t.spell(buf[:0], n)
		if exact {
			filters = append(filters, string(buf))
		}
		if multi {
			filters = append(filters, spellMulti(buf, n))
		}
	}
	return filters
}
