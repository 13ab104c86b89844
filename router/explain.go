package router

import (
	"cmp"
	"slices"
)

// Explained is one record that takes part in a match.
type Explained struct {
	Shard  uint32
	Change RouteChange
	Hidden []string // nodes of the record that were dropped: they get nothing
}

// Explain returns every record that a publish to topic matches, by filter and
// shard. It is for people: Match is the fast one.
func (t *Table) Explain(tenant string, topic []byte) []Explained {
	var all []Explained
	t.mu.RLock()
	if routes := t.tenants[tenant]; routes != nil {
		trie := routes.trie
		trie.match(topic, func(n, set uint32, multi bool) {
			filter := trie.spelled(n, multi)
			trie.each(set, func(shard uint64, r *record) {
				e := Explained{Shard: uint32(shard), Change: r.change(tenant, filter)}
				e.Hidden = r.hidden(t.dead)
				all = append(all, e)
			})
		})
	}
	t.mu.RUnlock()
	slices.SortFunc(all, func(a, b Explained) int {
		return cmp.Or(cmp.Compare(a.Change.Filter, b.Change.Filter), cmp.Compare(a.Shard, b.Shard))
	})
	return all
}
