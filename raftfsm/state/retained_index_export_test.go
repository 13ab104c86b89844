package state

// ExtendRetainedIndex builds a part of the index for a filter, as a search with many misses does.
func ExtendRetainedIndex(s *Shard, filter string) {
	q := newRetainedQuery(s, RetainedQuery{Filter: filter})
	q.missed = toleratedMisses + 1
	q.extendIndex()
}

// RetainedIndexes returns the number of indexes of the default tenant, their entries, and the capacity for entries.
func RetainedIndexes(s *Shard) (indexes, entries, capacity int) {
	for _, x := range s.tenants[""].shapes {
		indexes, entries = indexes+1, entries+x.entries.n
		for _, c := range x.entries.chunks {
			capacity += cap(c)
		}
	}
	return indexes, entries, capacity
}
