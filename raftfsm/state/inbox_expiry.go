package state

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// dueEntry is an inbox entry that expires. Entries expire in the order of time,
// session, sequence.
type dueEntry struct {
	at       int64
	sid, seq uint64
}

func (d dueEntry) compare(o dueEntry) int {
	return cmp.Or(cmp.Compare(d.at, o.at), cmp.Compare(d.sid, o.sid), cmp.Compare(d.seq, o.seq))
}

// dueScan is how far an entry's Tick has read the store's expiry index.
type dueScan struct {
	read bool       // it has been read at all
	list []dueEntry // cold entries that are due, in order
	pos  dueEntry   // the index was read up to here
	more bool       // there may be more due behind pos
	next int64      // the first time in the index that is not due, 0 for none
}

// expire passes the expired entries after last to visit, in an order that does not depend on which are in memory.
// visit returns what its work counts toward the limit, or 0 to stop before that entry. The result is the next last.
func (qs *queueStore) expire(last dueEntry, now int64, limit int, visit func(q *queue, seq uint64) int) dueEntry {
	hot, touched := qs.dueHot(last, now, limit)
	cold, left := &qs.due, true
	if !cold.read {
		*cold = dueScan{list: cold.list[:0], pos: last, more: qs.coldExpiry != 0 && qs.coldExpiry <= now, next: qs.coldExpiry}
	}
	for n := 0; n < limit && qs.fatal == nil; {
		from := &hot
		if qs.findCold(now, limit) && (len(hot) == 0 || cold.list[0].compare(hot[0]) < 0) {
			from = &cold.list
		} else if len(hot) == 0 {
			last, left = dueEntry{at: now, sid: math.MaxUint64, seq: math.MaxUint64}, false
			break
		}
		d := (*from)[0]
		items := visit(qs.byID[d.sid], d.seq)
		if items == 0 {
			break
		}
		n, last, *from = n+items, d, (*from)[1:]
	}
	if qs.coldExpiry != 0 {
		if qs.coldExpiry = cold.next; left { // for the next Tick
			qs.coldExpiry = max(1, last.at)
		}
	}
	qs.endExpiry(touched, hot)
	return last
}

// findCold reports whether there is a cold entry to expire, and puts it at the front of the list.
func (qs *queueStore) findCold(now int64, limit int) bool {
	for sc := &qs.due; qs.fatal == nil; sc.list = sc.list[1:] {
		if len(sc.list) == 0 && sc.more {
			qs.readDue(now, limit)
		}
		if len(sc.list) == 0 {
			break
		}
		if d := sc.list[0]; qs.isCold(d) && qs.byID[d.sid].kind.mayExpire(d.seq) {
			if c, ok := qs.getCold(qs.byID[d.sid], d.seq); ok && c.bits&bitReceived == 0 {
				return true
			}
		}
	}
	return false
}

// isCold reports whether an entry of the expiry index is cold. The index also has those of deleted queues.
func (qs *queueStore) isCold(d dueEntry) bool {
	q := qs.byID[d.sid]
	return q != nil && q.box != nil && d.seq < q.box.hot && !q.box.dead.contains(d.seq)
}

// endExpiry puts the queues that a Tick looked at back into their heap.
func (qs *queueStore) endExpiry(touched []*queue, hot []dueEntry) {
	qs.due = dueScan{list: qs.due.list[:0]}
	qs.expireLater(hot)
	for _, q := range touched {
		qs.expiries.update(q, q.box.hotExpiry)
	}
}

// expireLater leaves entries to the next Tick.
func (qs *queueStore) expireLater(hot []dueEntry) {
	for _, d := range hot {
		qs.byID[d.sid].box.expiresHot(d.at)
	}
}

// nextExpiry returns a time at or before the next expiry of an entry, or 0.
func (qs *queueStore) nextExpiry() int64 { return earliest(qs.expiries.first(), qs.coldExpiry) }

// loadExpiry finds the first stored entry that expires after the given one.
func (qs *queueStore) loadExpiry(after dueEntry) {
	qs.prefetchDue(after, math.MinInt64, 0)
	qs.coldExpiry, qs.due = qs.due.next, dueScan{}
}

// expiresHot notes that a hot entry expires.
func (b *inbox) expiresHot(at int64) { b.hotExpiry = earliest(b.hotExpiry, at) }

// dueHot lists the hot entries that are due, in order, with the queues that it looked at. Their hotExpiry
// is that of what is not in the list. If there are more than limit, it finds the first ones, and looks at few
// of the others.
func (qs *queueStore) dueHot(after dueEntry, now int64, limit int) (list []dueEntry, touched []*queue) {
	var last dueEntry // nothing behind it is among the first ones
	for {
		if len(qs.expiries.heap) > 0 && last.at != 0 {
			if next := qs.expiries.heap[0]; last.compare(dueEntry{at: next.expiry.due, sid: next.sid}) < 0 {
				break
			}
		}
		q := qs.expiries.popDue(now)
		if q == nil {
			break
		}
		touched = append(touched, q)
		b := q.box
		b.hotExpiry = 0
		for seq := b.hot; seq < b.next; seq++ {
			e := b.at(seq)
			if e.bits&bitLive == 0 || e.msg == nil || e.msg.expiresAt == 0 {
				continue
			}
			d := dueEntry{at: e.msg.expiresAt, sid: q.sid, seq: seq}
			if d.at > now || last.at != 0 && last.compare(d) < 0 {
				b.expiresHot(d.at)
				continue
			}
			// One that was looked at before was perhaps sent, and stays; one that is
			// with a member of a share is judged when it comes back.
			if d.compare(after) > 0 && q.kind.mayExpire(seq) {
				list = append(list, d)
			}
			if len(list)/2 >= limit {
				slices.SortFunc(list, dueEntry.compare)
				qs.expireLater(list[limit:])
				list = list[:limit]
				last = list[limit-1]
			}
		}
	}
	slices.SortFunc(list, dueEntry.compare)
	return list, touched
}

// readDue reads on in the store's expiry index up to the clock, until it has found
// as many cold entries as the limit says, with the entries themselves.
func (qs *queueStore) readDue(clock int64, limit int) {
	sc := &qs.due
	found := 0
	sc.read, sc.more, sc.next = true, false, 0
	from := keyX(nil, sc.pos.at, sc.pos.sid, sc.pos.seq)
	start := len(sc.list)
	err := qs.store.Iterate(append(from, 0), []byte{keyExpiry + 1}, func(k, _ []byte) bool {
		if len(k) != 25 {
			qs.fail(fmt.Errorf("expiry index key of %d bytes: %w", len(k), ErrCorrupt))
			return false
		}
		d := dueEntry{at: int64(binary.BigEndian.Uint64(k[1:])), sid: binary.BigEndian.Uint64(k[9:]), seq: binary.BigEndian.Uint64(k[17:])}
		if d.at > clock {
			sc.next = d.at
			return false
		}
		if found == limit {
			sc.more = true
			return false
		}
		sc.pos = d
		if qs.isCold(d) {
			sc.list = append(sc.list, d)
			found++
		}
		return true
	})
	qs.fail(err)
	for _, d := range sc.list[start:] {
		qs.getCold(qs.byID[d.sid], d.seq)
	}
}
