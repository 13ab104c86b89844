package msglog

import (
	"sync"
	"unsafe"
)

// cache has the entries of the clean segments that were last written or read. They are immutable. It has a lock,
// because concurrent readers add to it.
type cache struct {
	mu           sync.Mutex
	entries      map[Key][]Entry
	order        []Key // oldest first
	bytes, limit int
	// version counts the times that records were written. A read that began before one of them may be outdated.
	version uint64
}

// cost estimates the memory of a segment in the cache.
func cost(entries []Entry) int {
	bytes := 128 + cap(entries)*int(unsafe.Sizeof(Entry{}))
	for i := range entries {
		if ids := entries[i].IDs; ids != nil {
			bytes += 24 + 4*cap(*ids)
		}
	}
	return bytes
}

// get returns the entries of a record, or nil and the version to pass to offer.
func (c *cache) get(key Key) ([]Entry, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[key], c.version
}

// offer adds entries that were read from the store, unless a record was written meanwhile.
func (c *cache) offer(key Key, entries []Entry, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if version == c.version {
		c.put(key, entries)
	}
}

// written replaces the entries of a record.
func (c *cache) written(key Key, entries []Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++
	c.put(key, entries)
}

func (c *cache) resize(limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = limit
	c.trim()
}

func (c *cache) put(key Key, entries []Entry) {
	if c.entries == nil {
		c.entries = make(map[Key][]Entry)
	}
	if old := c.entries[key]; old != nil {
		c.bytes -= cost(old)
	} else {
		c.order = append(c.order, key)
	}
	c.entries[key] = entries
	c.bytes += cost(entries)
	c.trim()
}

func (c *cache) trim() {
	for ; c.bytes > c.limit; c.order = c.order[1:] {
		c.bytes -= cost(c.entries[c.order[0]])
		delete(c.entries, c.order[0])
	}
}
