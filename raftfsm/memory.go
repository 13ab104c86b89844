package raftfsm

// logCacheBytes returns the current limit of one group's log cache.
func (h *Host) logCacheBytes() int {
	if h.cfg.Memory == nil {
		return h.cfg.LogCacheBytes
	}
	return min(h.cfg.LogCacheBytes, h.cfg.Memory.LogCache())
}

// writeBackBytes returns the dirty state at which the machine writes back.
func (g *Group) writeBackBytes() int {
	if g.h.cfg.Memory == nil || g.cfg.Control {
		return g.cfg.WriteBackBytes
	}
	return min(g.cfg.WriteBackBytes, g.h.cfg.Memory.WriteBack())
}

// TrimCaches applies a reduced memory budget without waiting for the next entry. It trims the log cache, and
// requests a checkpoint, whose write-back lets the machine evict. It does not block.
func (g *Group) TrimCaches() {
	g.log.TrimCache()
	g.checkpointDue.Store(true)
	select {
	case g.grown <- struct{}{}:
	default: // a wake-up is already pending
	}
}
