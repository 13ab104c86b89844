package lane

// Progress returns a counter that advances when batches complete, and whether commands are waiting. It never blocks: a
// locked lane counts as waiting, because whatever hangs may hold the lock.
func (l *Lane) Progress() (completed uint64, waiting bool) {
	if !l.Mu.TryLock() {
		return l.completed.Load(), true
	}
	defer l.Mu.Unlock()
	return l.completed.Load(), len(l.sent)+len(l.full)+len(l.Open.dones)+len(l.Open.acks) > 0
}

// Progress is like [Lane.Progress], for the entries that the merger has committed.
func (m *Merger) Progress() (completed uint64, waiting bool) {
	if !m.mu.TryLock() {
		return m.completed.Load(), true
	}
	defer m.mu.Unlock()
	return m.completed.Load(), len(m.Queue)+m.inFlight > 0
}
