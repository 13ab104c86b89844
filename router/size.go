package router

import "unsafe"

// Bytes estimates the memory that the table occupies, including its result cache.
func (t *Table) Bytes() int {
	size := int(unsafe.Sizeof(*t))
	for i := range t.cache.sets {
		for way := range t.cache.sets[i].ways {
			if e := t.cache.sets[i].ways[way].Load(); e != nil {
				size += int(unsafe.Sizeof(*e)+unsafe.Sizeof(*e.match)) + len(e.topic)
			}
		}
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, routes := range t.tenants {
		trie := routes.trie
		size += trie.nodes.bytes() + trie.sets.bytes() + trie.groups.bytes() + cap(trie.labels) +
			len(trie.edges.slots)*int(unsafe.Sizeof(edge{})) + (trie.pairs-trie.filters)*int(unsafe.Sizeof(entry[*record]{}))
	}
	return size
}

func (p *pool[T]) bytes() int {
	var value T
	size := cap(p.free) * int(unsafe.Sizeof(p.used))
	for _, page := range p.pages {
		size += cap(page) * int(unsafe.Sizeof(value))
	}
	return size
}

// Compact releases the memory of deleted filters, which a trie otherwise keeps for reuse. It rebuilds the
// tries that are more than a quarter unused, and does not delay Match meanwhile.
func (t *Table) Compact() {
	t.applyMu.Lock()
	defer t.applyMu.Unlock()
	for _, routes := range t.tenants {
		old := routes.trie
		if old.nodes.used <= keepTrie || len(old.nodes.free) <= int(old.nodes.used/4) {
			continue
		}
		t.swapTrieLocked(routes, old.rebuilt())
	}
}

// shrinkLocked releases the memory of deleted filters for the tenants in changes. The caller holds applyMu.
func (t *Table) shrinkLocked(changes []RouteChange) {
	for i := range changes {
		if i > 0 && changes[i].Tenant == changes[i-1].Tenant {
			continue
		}
		if routes := t.tenants[changes[i].Tenant]; routes != nil && routes.trie.sparse() {
			t.swapTrieLocked(routes, routes.trie.rebuilt())
		}
	}
}

func (t *Table) swapTrieLocked(routes *tenantRoutes, trie *Trie[*record]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	routes.trie = trie
}

// Shrunk returns a smaller copy of the trie if it consists mostly of the nodes of deleted filters, and otherwise
// the trie itself. Calling it after every Delete takes amortised constant time.
func (t *Trie[V]) Shrunk() *Trie[V] {
	if t.sparse() {
		return t.rebuilt()
	}
	return t
}

// sparse reports whether so many nodes are free that their deletion has paid for a copy of the remaining pairs.
func (t *Trie[V]) sparse() bool { return len(t.nodes.free) > keepTrie+4*t.pairs }

func (t *Trie[V]) rebuilt() *Trie[V] {
	fresh := NewTrie[V]()
	t.scan(func(filter string, key uint64, v V) { fresh.Set(filter, key, v) })
	return fresh
}
