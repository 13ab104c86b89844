package state

import (
	"errors"
	"fmt"
)

const (
	// idReadAhead is how many of its oldest IDs a window keeps in memory.
	idReadAhead = 32
	// freshIDBytes is about the memory of an ID until the next write-back, besides its operations.
	freshIDBytes = 160
)

// idHash is the hash of a topic and an ID.
type idHash [16]byte

// seenID is an ID with the time at which it was stored. Add dedupWindow.postponed to that time.
type seenID struct {
	hash    idHash
	at      int64
	indexed bool
}

// sighting is the newest seenID with some hash, and its number.
type sighting struct {
	number uint64
	at     int64
}

// dedupWindow has the IDs that a partition has stored recently. The store has them by number and by hash.
type dedupWindow struct {
	sid         uint64
	first, next uint64   // the numbers of the IDs
	head        []seenID // the oldest ones, and at least one
	postponed   int64    // by restores, in ms
	// repeatedBelow bounds the numbers of the IDs that were stored again, and whose hash so leads to a later number.
	repeatedBelow uint64
	sum           sum

	// fresh are the newest IDs, which await a write-back. freshByHash has the indexed ones among them.
	fresh       []seenID
	freshByHash map[idHash]sighting
	// unindexed has the IDs from below levelIndexedIDs, and inMemory counts them.
	unindexed map[idHash]sighting
	inMemory  int
	// hasIndex means that the index in the store is that of this window, and not of one whose deletion is pending.
	hasIndex bool
}

func (w *dedupWindow) count() uint64 { return w.next - w.first }

// firstFresh is the number of the first ID that the store lacks.
func (w *dedupWindow) firstFresh() uint64 { return w.next - uint64(len(w.fresh)) }

// oldestAt returns when the oldest ID was stored, or 0 if it cannot be read.
func (w *dedupWindow) oldestAt() int64 {
	if len(w.head) == 0 {
		return 0
	}
	return w.head[0].at + w.postponed
}

func (w *dedupWindow) digest(id seenID) uint64 {
	return fold(fold(recordHash(keyDedup, id.hash[:]), uint64(id.at+w.postponed)), w.sid)
}

func (w *dedupWindow) indexKey(dst []byte, hash idHash) []byte {
	return append(keyU64(dst, keyIDIndex, w.sid), hash[:]...)
}

// find returns the newest ID with a hash. It fails the shard if it cannot read the index.
func (w *dedupWindow) find(s *Shard, hash idHash) (sighting, bool) {
	last, ok := w.freshByHash[hash]
	if !ok && w.hasIndex {
		last, ok = w.readIndex(s, hash)
	}
	if old, has := w.unindexed[hash]; has && (!ok || old.number > last.number) {
		last, ok = old, true
	}
	return last, ok && last.number >= w.first
}

func (w *dedupWindow) readIndex(s *Shard, hash idHash) (sighting, bool) {
	v, err := s.store.Get(w.indexKey(make([]byte, 0, 25), hash))
	if errors.Is(err, ErrNotFound) {
		return sighting{}, false
	}
	r := recordReader{b: v}
	last := sighting{number: r.uint(), at: r.int()}
	if err == nil {
		err = r.err("index of message IDs")
	}
	if err != nil {
		s.fail(fmt.Errorf("look up a message ID of queue %d: %w", w.sid, err))
	}
	return last, err == nil
}

// push stores a new ID.
func (w *dedupWindow) push(s *Shard, id seenID) {
	record := putUvarint(append(make([]byte, 0, 24), id.hash[:]...), uint64(id.at))
	if id.indexed {
		record = putFlag(record, true)
		v := putUvarint(putUvarint(make([]byte, 0, 16), w.next), uint64(id.at))
		s.ops.add(storeOp{key: w.indexKey(s.ops.keySpace(25), id.hash), value: v})
		if w.freshByHash == nil {
			w.freshByHash = make(map[idHash]sighting)
		}
		w.freshByHash[id.hash] = sighting{w.next, id.at}
	}
	s.ops.add(storeOp{key: keyU64s(s.ops.keySpace(17), keyDedup, w.sid, w.next), value: record})
	if w.fresh == nil {
		s.freshWindows = append(s.freshWindows, w)
	}
	w.fresh = append(w.fresh, id)
	s.dirtyBytes += freshIDBytes
	w.add(id)
}

// add gives the next number to an ID.
func (w *dedupWindow) add(id seenID) {
	if w.count() == 0 {
		w.head = []seenID{id}
	}
	if !id.indexed {
		if w.unindexed == nil {
			w.unindexed = make(map[idHash]sighting)
		}
		w.unindexed[id.hash] = sighting{w.next, id.at}
	}
	w.next++
}

// written takes note of a write-back.
func (w *dedupWindow) written() {
	w.hasIndex = w.hasIndex || w.freshByHash != nil
	w.fresh, w.freshByHash = nil, nil
}

// pop deletes the oldest ID, and returns it.
func (w *dedupWindow) pop(s *Shard) (id seenID) {
	if len(w.head) > 0 { // otherwise the shard has failed
		id, w.head = w.head[0], w.head[1:]
	}
	if id.indexed {
		if !w.oldestIsRepeated(s, id.hash) {
			s.ops.delete(w.indexKey(s.ops.keySpace(25), id.hash))
		}
	} else if w.unindexed[id.hash].number == w.first {
		if delete(w.unindexed, id.hash); len(w.unindexed) == 0 {
			w.unindexed = nil
		}
	}
	s.ops.delete(keyU64s(s.ops.keySpace(17), keyDedup, w.sid, w.first))
	if w.first++; len(w.head) == 0 && w.count() > 0 {
		n := min(w.count(), idReadAhead)
		w.head = make([]seenID, 0, n)
		w.each(s, w.first+n, func(id seenID) { w.head = append(w.head, id) })
	}
	return id
}

// oldestIsRepeated reports whether the index has a later ID for the hash of the oldest one.
func (w *dedupWindow) oldestIsRepeated(s *Shard, hash idHash) bool {
	if w.first >= w.repeatedBelow {
		return false
	}
	last, ok := w.freshByHash[hash]
	if !ok {
		last, _ = w.readIndex(s, hash)
	}
	return last.number > w.first
}

// each calls fn for the IDs below a number, oldest first. It fails the shard if it cannot read them.
func (w *dedupWindow) each(s *Shard, below uint64, fn func(seenID)) {
	number, fresh := w.first, w.firstFresh()
	if end := min(below, fresh); number < end {
		s.fail(s.store.Iterate(keyU64s(nil, keyDedup, w.sid, number), keyU64s(nil, keyDedup, w.sid, end), func(k, v []byte) bool {
			id, err := readID(k, v)
			if err == nil {
				fn(id)
				number++
			}
			return err == nil
		}))
		if number != end {
			s.fail(fmt.Errorf("message ID %d of queue %d: %w", number, w.sid, ErrCorrupt))
			return
		}
	}
	for ; number < below; number++ {
		fn(w.fresh[number-fresh])
	}
}

func (w *dedupWindow) postpone(s *Shard, ms int64) {
	w.deletePostponement(s)
	if w.postponed += ms; w.postponed != 0 {
		s.ops.add(storeOp{key: keyU64(nil, keyIDShift, w.sid), value: putUvarint(nil, uint64(w.postponed))})
	}
}

func (w *dedupWindow) deletePostponement(s *Shard) {
	if w.postponed != 0 {
		s.ops.delete(keyU64(nil, keyIDShift, w.sid))
	}
}

// deleteRecords deletes the whole window from the store. It can be read until the next write-back.
func (w *dedupWindow) deleteRecords(s *Shard) {
	s.ops.add(storeOp{key: keyU64(nil, keyDedup, w.sid), hi: keyU64(nil, keyDedup, w.sid+1)})
	if w.hasIndex || w.freshByHash != nil {
		s.ops.add(storeOp{key: keyU64(nil, keyIDIndex, w.sid), hi: keyU64(nil, keyIDIndex, w.sid+1)})
	}
	w.deletePostponement(s)
}

func readID(k, v []byte) (seenID, error) {
	if len(k) != 17 || len(v) < 17 {
		return seenID{}, fmt.Errorf("key of %d bytes with a value of %d: %w", len(k), len(v), ErrCorrupt)
	}
	r := recordReader{b: v[16:]}
	id := seenID{hash: idHash(v), at: r.int()}
	id.indexed = len(r.b) > 0 && r.flag()
	return id, r.err("message ID")
}

// windowOwner is a kind of queue that contains a partition.
type windowOwner interface {
	window() *dedupWindow
	countID(*Shard, seenID)
}

func (s *Shard) ownerOfWindow(k []byte) (windowOwner, error) {
	if len(k) >= 9 {
		if p := ownerOfRecord[windowOwner](s, k); p != nil {
			return p, nil
		}
	}
	return nil, fmt.Errorf("record belongs to an unknown partition: %w", ErrCorrupt)
}

func (s *Shard) loadPostponement(k, v []byte) error {
	p, err := s.ownerOfWindow(k)
	if err != nil {
		return err
	}
	r := recordReader{b: v}
	p.window().postponed = r.int()
	return r.err("postponement of message IDs")
}

func (s *Shard) loadID(k, v []byte) error {
	id, err := readID(k, v)
	if err != nil {
		return err
	}
	p, err := s.ownerOfWindow(k)
	if err != nil {
		return err
	}
	w := p.window()
	if w.count() == 0 {
		w.first = beUint64(k[9:])
		w.next = w.first
	}
	w.add(id)
	w.hasIndex, w.repeatedBelow = w.hasIndex || id.indexed, w.next
	p.countID(s, id)
	return nil
}

// checkIDs looks up each ID that a partition remembers.
func (c *storedCheck) checkIDs() error {
	var ids []seenID
	for _, q := range c.s.queues.bySID() {
		p, ok := q.kind.(windowOwner)
		if !ok {
			continue
		}
		for w := *p.window(); w.count() > 0 && c.s.fatal == nil; w.first += uint64(len(ids)) {
			ids = ids[:0]
			w.each(c.s, w.first+min(w.count(), footprintPage), func(id seenID) { ids = append(ids, id) })
			for i, id := range ids {
				number := w.first + uint64(i)
				if last, ok := w.find(c.s, id.hash); !ok || last.number < number || last.number == number && last.at != id.at {
					c.fault("message ID %d of %s is missing in its index", number, q.kind.label())
				}
			}
		}
	}
	return c.s.fatal
}
