package route

// A feed labels each frame with the generation of its shard. When that changes, the routes that the gateways
// have are no longer the shard's, and each gateway gets a new dump.

// Follow compares the feed's generation with the shard's, and reports whether it has changed. The caller must
// then call RetryUnsynced. Follow must be called before Publish for each log index.
func (f *Feed) Follow(index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	generation, _ := f.current()
	if generation == f.generation {
		return false
	}
	f.generation, f.last = generation, max(f.last, index)
	for _, s := range f.gateways {
		s.gen++
		s.synced, s.acked, s.queue = false, 0, nil
	}
	return true
}

func (f *Feed) current() (generation uint32, dumps bool) {
	if f.Current == nil {
		return 0, true
	}
	return f.Current()
}

// mayDump reports whether a dump that is taken now belongs to the given generation.
func (f *Feed) mayDump(generation uint32) bool {
	current, dumps := f.current()
	return dumps && current == generation
}

// Confirmed reports whether every gateway that is up has applied a dump of the generation, or of a later one.
func (f *Feed) Confirmed(generation uint32) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.gateways {
		if s.acked == 0 {
			return false
		}
	}
	return f.primed && !f.closed && f.generation >= generation && f.mayDump(f.generation)
}
