package router

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"
	"unsafe"
)

func (t *Table) tenantHash(tenant string) uint64 { return maphash.String(t.stamps.seed, tenant) }

func (t *Table) topicHash(topic string) uint64 { return maphash.String(t.stamps.seed, topic) }

// unsafeString is a string whose bytes change under it.
func unsafeString(b []byte) string { return unsafe.String(&b[0], len(b)) }

// Patterns is how many patterns with + the filters have.
func (t *Trie[V]) Patterns() int { return len(t.patterns) }

// Misses returns how many Matches were not answered by the cache.
func (t *Table) Misses() uint64 { return t.misses.Load() }

// Walk calls fn for every pair, in byte order of the filters and then of the keys, until it returns false.
func (t *Trie[V]) Walk(fn func(filter string, key uint64, v V) bool) {
	type spelled struct {
		filter string
		entry[V]
	}
	var all []spelled
	t.scan(func(filter string, key uint64, v V) { all = append(all, spelled{filter, entry[V]{key, v}}) })
	slices.SortFunc(all, func(a, b spelled) int {
		return cmp.Or(cmp.Compare(a.filter, b.filter), cmp.Compare(a.key, b.key))
	})
	for _, p := range all {
		if !fn(p.filter, p.key, p.v) {
			return
		}
	}
}

// Walk calls fn for every record, by tenant, filter and shard, until it returns false. fn must not change the table.
func (t *Table) Walk(fn func(shard uint32, c RouteChange) bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	more := true
	for _, tenant := range slices.Sorted(maps.Keys(t.tenants)) {
		t.tenants[tenant].trie.Walk(func(filter string, shard uint64, r *record) bool {
			more = more && fn(uint32(shard), r.change(tenant, filter))
			return more
		})
	}
}
