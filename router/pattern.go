package router

import "strings"

// A filter's pattern is where its wildcards stand: ".+.#" is that of a/+/b/#. Of filters with one pattern a
// topic matches one at most, so the patterns of a trie bound what a match finds, and their levels what it
// visits, however many filters there are.

// appendPattern appends the pattern of a filter.
func appendPattern(dst []byte, filter string) []byte {
	for level := range strings.SplitSeq(filter, "/") {
		if level == "+" || level == "#" {
			dst = append(dst, level[0])
		} else {
			dst = append(dst, '.')
		}
	}
	return dst
}

// countPattern notes that a filter is there, or is gone. Those without + need no count: a topic matches as
// many as it has levels.
func (t *Trie[V]) countPattern(filter string, by int32) {
	if strings.IndexByte(filter, '+') < 0 {
		return
	}
	var buf [stackFrames]byte
	p := appendPattern(buf[:0], filter)
	n := t.patterns[string(p)] + by
	if n == 0 {
		delete(t.patterns, string(p))
		return
	}
	if t.patterns == nil {
		t.patterns = make(map[string]int32)
	}
	t.patterns[string(p)] = n
}

// PatternsWith is how many patterns with + the plain filters of a tenant would have with these. fresh is how
// many these add.
func (t *Table) PatternsWith(tenant string, filters []string) (all, fresh int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var known map[string]int32
	if routes := t.tenants[tenant]; routes != nil {
		known = routes.trie.patterns
	}
	added := map[string]bool{}
	for _, f := range filters {
		if strings.IndexByte(f, '+') < 0 {
			continue
		}
		if p := string(appendPattern(nil, f)); known[p] == 0 {
			added[p] = true
		}
	}
	return len(known) + len(added), len(added)
}
