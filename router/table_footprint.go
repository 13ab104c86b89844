package router

// routeFootprint is the heap that a route takes besides its label, in bytes.
const routeFootprint = 80

// Footprint estimates the bytes of heap that the present routes need. Unlike Bytes it leaves out the capacity that
// deleted routes have left for new ones.
func (t *Table) Footprint() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	size := t.size.Load() * routeFootprint
	for _, routes := range t.tenants {
		size += int64(routes.trie.live)
	}
	return size
}
