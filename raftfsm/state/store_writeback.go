package state

import (
	"fmt"
	"maps"
	"slices"
)

// DirtyBytes is about how much a WriteBack would write or set free. It counts
// an eighth of the log since the last one, too: hot messages keep their Raft
// entries in memory, and a restart replays the log.
func (s *Shard) DirtyBytes() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return int(s.dirtyBytes + s.logBytes/8 + int64(s.ops.bytes) + int64(len(s.queues.dirty))*256)
}

// WriteBack commits all changes, the applied index and the clock in one batch, and
// then evicts what is clean beyond the budget. An error means that the process
// must end: what is in memory and in the store no longer fit together.
//
// It builds the batch without mu, as nobody else changes the state, and commits
// without it. It changes under mu what readers look at; the marks about the store
// (inStore, shared and the like) are the apply goroutine's alone.
func (s *Shard) WriteBack() error {
	if s.store == nil {
		return ErrNotLoaded
	}
	if len(s.leftovers) > 0 {
		s.mu.Lock()
		s.removeLeftovers(leftoversPerWriteBack)
		s.mu.Unlock()
	}
	if !s.changed && len(s.queues.sweeps)+len(s.queues.newSweeps)+s.logs.set.Unswept() == 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.writeBacks++ // a fetch in progress must notice that entries have left the cache
		s.trimLogCaches()
		s.queues.evict() // the budget may have shrunk
		return nil
	}
	s.mu.Lock()
	s.queues.rehash() // so that a Digest during the commit changes nothing
	s.packChanged()
	s.mu.Unlock()

	w := &writer{s: s, b: s.store.NewBatch()}
	if err := w.build(); err != nil {
		return fmt.Errorf("build write-back at %d: %w", s.applied, err)
	}
	if err := w.b.Commit(); err != nil {
		return fmt.Errorf("commit write-back at %d: %w", s.applied, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.finishWriteBack(w)
	return nil
}

// writer builds the batch of one write-back.
type writer struct {
	s        *Shard
	b        Batch
	key, val []byte
	// refs counts, per message, records written and deleted in this batch.
	refs  map[uint64]int64
	fresh map[uint64]struct{} // messages whose P record is new
	// firstExpiry is the earliest key put into the expiry index, 0 for none.
	firstExpiry int64
}

func (w *writer) build() error {
	s := w.s
	w.refs, w.fresh = s.msgs.unrefs, make(map[uint64]struct{})
	w.ops(s.ops.list)
	for _, q := range s.queues.dirty {
		if !q.ended {
			w.queue(q)
		}
	}
	w.retained()
	if err := w.broadcasts(); err != nil {
		return err
	}
	w.authors()
	w.origins()
	w.forgottenLanes()
	for _, name := range slices.Sorted(maps.Keys(s.lanes)) {
		if l := s.lanes[name]; l.dirty {
			l.dirty = false
			w.set(keyStr(w.key[:0], keyLane, name), l.append(w.val[:0]))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.sources)) {
		if src := s.sources[id]; src.dirty {
			src.dirty = false
			w.set(appendU32(append(w.key[:0], keySource), id), src.append(w.val[:0]))
		}
	}
	if err := w.sweep(); err != nil {
		return err
	}
	w.bodies()
	if err := w.counts(); err != nil {
		return err
	}
	if s.split.exists() {
		w.set([]byte{keySplit}, s.split.append(w.val[:0]))
	}
	format := uint64(formatVersion)
	if s.restore != nil {
		format = formatRestoring
		w.set([]byte{keyRestore}, s.restore.append(w.val[:0]))
	}
	w.set([]byte{keyMeta}, s.meta.append(w.val[:0], format))
	return nil
}

// set writes a pair and keeps its buffers for the next one.
func (w *writer) set(k, v []byte) {
	w.b.Set(k, v)
	if v != nil {
		w.val = v[:0]
	}
	if cap(k) > cap(w.key) {
		w.key = k[:0]
	}
}

// session writes the other records of a session that the store lacks.
func (w *writer) session(ss *session) {
	w.topics(ss)
	if ss.subsNew {
		ss.subsNew = false
		for _, u := range ss.subs {
			if u.store&subDirty != 0 {
				u.store = subInStore
				v := putUvarint(putUvarint(w.val[:0], uint64(u.bits)), uint64(u.id))
				if cursor, at := u.cursor(), u.suspendedAt(); at != 0 {
					v = putUvarint(putBlob(putUvarint(v, u.fence()), cursor), uint64(at))
				} else if cursor != "" {
					v = putBlob(putUvarint(v, u.fence()), cursor)
				} else if u.shared {
					v = putUvarint(v, u.fence())
				}
				w.set(keySubOf(w.key[:0], ss.sid, u.filter), v)
			}
		}
	}
	for i := range ss.inbound {
		in := &ss.inbound[i]
		if !in.inStore {
			if in.inStore = true; in.msg != nil {
				in.msg.settle() // no reader sees it before it is originated
			}
			w.set(keyU64s(w.key[:0], keyInbound, ss.sid, uint64(in.pid)), in.append(w.val[:0]))
		}
	}
}

// message counts a record that refers to a message with a P record of its own, and
// writes that record the first time.
func (w *writer) message(m *message) {
	w.refs[m.id]++
	if m.shared {
		return
	}
	m.shared = true
	w.fresh[m.id] = struct{}{}
	w.set(keyU64(w.key[:0], keyMessage, m.id), append(putUvarint(w.val[:0], uint64(m.expiresAt)), m.body...))
}

func (w *writer) origins() {
	for _, o := range w.s.origins.list {
		if o.inStore || o.done {
			continue
		}
		o.inStore = true
		w.set(keyU64(w.key[:0], keyOrigin, o.seq), o.append(w.val[:0]))
	}
}

// finishWriteBack takes note that everything is in the store. It needs mu.
func (s *Shard) finishWriteBack(w *writer) {
	s.writeBacks++
	s.changed = false
	s.dirtyBytes, s.logBytes = 0, 0
	s.ops.reset()
	s.newLinks, s.pending = nil, pendingRecords{}
	s.msgs.cleanBodies()
	s.cleanCache()
	s.logs.set.Written()
	clear(s.msgs.unrefs)
	s.queues.clean(w.firstExpiry)
	for _, o := range s.origins.list {
		if o.msg != nil {
			o.msg.settle()
		}
	}
	s.retained.clean()
	s.trimLogCaches()
	s.queues.evict()
}
