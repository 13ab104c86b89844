package state

import (
	"cmp"
	"errors"
	"fmt"
)

// entryInfo is what a machine needs of an entry to change it, wherever it lives.
type entryInfo struct {
	seq       uint64
	bits      entryBits
	size      uint64
	msgHash   uint64
	expiresAt int64
	shared    uint64 // id of the P record, 0 if the message is inline or not stored
	large     uint64 // id of its payload, 0 if the message has it
	ids       []uint32
}

func (c *entryInfo) hash(sid uint64) uint64 {
	return entryHash(sid, c.seq, c.bits, c.msgHash, c.ids)
}

// describe fills a zero entryInfo from a hot entry, and reports whether that is live.
func (e *entry) describe(c *entryInfo, seq uint64) bool {
	c.seq, c.bits, c.ids = seq, e.bits&logicalBits, e.idList()
	if m := e.msg; m != nil {
		c.size, c.msgHash, c.expiresAt = m.size(), m.hash, m.expiresAt
		if m.large != nil {
			c.large = m.large.id
		}
		if m.shared {
			c.shared = m.id
		}
	}
	return e.bits&bitLive != 0
}

// putEntry writes the record of an inbox entry: bits; the expiry time and the identifiers, if the bits say
// so; of a shared message its id, size, hash, and payload if it has one in parts; and the body of an inline
// one up to the end.
func putEntry(dst []byte, e *entry) []byte {
	bits := e.bits & logicalBits
	if bits&bitReceived != 0 {
		return append(dst, byte(bits))
	}
	m := e.msg
	if m.shared {
		bits |= bitShared
	}
	if m.expiresAt != 0 {
		bits |= bitExpires
	}
	if e.ids != nil {
		bits |= bitIDs
	}
	dst = append(dst, byte(bits))
	if m.expiresAt != 0 {
		dst = putUvarint(dst, uint64(m.expiresAt))
	}
	if e.ids != nil {
		dst = putUvarint(dst, uint64(len(*e.ids)))
		for _, id := range *e.ids {
			dst = putUvarint(dst, uint64(id))
		}
	}
	if m.shared {
		dst = putUvarint(dst, m.id)
		dst = putUvarint(putUvarint(dst, m.size()), m.hash)
		if m.large != nil {
			dst = putUvarint(dst, m.large.id)
		}
		return dst
	}
	return append(dst, m.body...)
}

// readEntry reads the record of an inbox entry. body aliases v and is nil for a
// shared or received one.
func readEntry(seq uint64, v []byte) (c entryInfo, body []byte, err error) {
	if len(v) == 0 {
		return c, nil, fmt.Errorf("read inbox entry %d: %w", seq, ErrCorrupt)
	}
	bits := entryBits(v[0])
	c.seq, c.bits = seq, bits&logicalBits
	if bits&bitReceived != 0 {
		return c, nil, nil
	}
	r := recordReader{b: v[1:]}
	if bits&bitExpires != 0 {
		c.expiresAt = r.int()
	}
	if bits&bitIDs != 0 {
		for n := r.uint(); n > 0 && !r.bad && len(r.b) > 0; n-- {
			c.ids = append(c.ids, r.u32())
		}
	}
	if bits&bitShared != 0 {
		c.shared, c.size, c.msgHash, c.large = r.uint(), r.uint(), r.uint(), r.uint()
		return c, nil, r.err("inbox entry")
	}
	body = r.rest()
	c.size, c.msgHash = uint64(len(body)), messageHash(body, c.expiresAt)
	return c, body, r.err("inbox entry")
}

// coldKey names an entry in queueStore.cold.
type coldKey struct{ sid, seq uint64 }

// getCold is get for an entry that is not in memory. It reads the store unless the entry was prefetched.
func (qs *queueStore) getCold(q *queue, seq uint64) (entryInfo, bool) {
	switch b := q.box; {
	case seq < b.floor || b.coldLive() == 0 || b.dead.contains(seq):
		return entryInfo{}, false
	case b.recv.contains(seq):
		return entryInfo{seq: seq, bits: receivedBits}, true
	}
	c, ok := qs.cold[coldKey{q.sid, seq}]
	if ok || qs.prefetched[q].contains(seq) {
		return c, ok
	}
	v, err := qs.store.Get(keyU64s(nil, keyEntry, q.sid, seq))
	if err == nil {
		c, _, err = readEntry(seq, v)
	}
	if errors.Is(err, ErrNotFound) || qs.fail(err) {
		return entryInfo{}, false
	}
	qs.cold[coldKey{q.sid, seq}] = c
	return c, true
}

// readStored reads one entry with its encoded message.
func readStored(store Store, sid, seq uint64) (c entryInfo, raw []byte, err error) {
	if raw, err = store.Get(keyU64s(nil, keyEntry, sid, seq)); err == nil {
		c, raw, err = readEntry(seq, raw)
	}
	if err == nil && c.shared != 0 {
		raw, err = readMessage(store, c.shared)
	}
	return c, raw, err
}

// scanStored visits the stored entries of a queue in [from, to), except those in skip, until fn returns false.
// inline is valid only during the call.
func scanStored(store Store, sid, from, to uint64, skip rangeSet, fn func(c entryInfo, inline []byte) bool) error {
	var bad error
	err := store.Iterate(keyU64s(nil, keyEntry, sid, from), keyU64s(nil, keyEntry, sid, to), func(k, v []byte) bool {
		if len(k) != 17 {
			bad = fmt.Errorf("inbox key of %d bytes: %w", len(k), ErrCorrupt)
			return false
		}
		seq := beUint64(k[9:])
		if skip.contains(seq) {
			return true
		}
		c, inline, err := readEntry(seq, v)
		bad = err
		return bad == nil && fn(c, inline)
	})
	return cmp.Or(bad, err)
}

// recount returns the totals of a queue's stored entries, and passes each to visit.
func (qs *queueStore) recount(q *queue, visit func(entryInfo)) (*inbox, error) {
	have := new(inbox)
	return have, scanStored(qs.store, q.sid, 0, q.box.next, nil, func(c entryInfo, _ []byte) bool {
		visit(c)
		have.sum.add(c.hash(q.sid))
		have.count++
		have.bytes += c.size
		if c.bits&bitWeak != 0 {
			have.weak.Count, have.weak.Bytes = have.weak.Count+1, have.weak.Bytes+c.size
		}
		if c.bits&bitReceived != 0 {
			have.received++
		}
		return true
	})
}

// readTail reads the floor and the sum of an inbox.
func (b *inbox) readTail(r *recordReader) error {
	b.floor = r.uint()
	b.hot, b.stored = b.next, b.next
	tail := r.rest()
	if len(tail) < 16 {
		return fmt.Errorf("read inbox record: %w", ErrCorrupt)
	}
	b.sum = sum{lo: beUint64(tail), hi: beUint64(tail[8:])}
	return nil
}
