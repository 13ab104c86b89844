package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxTickItems is how many things of each kind (entries, sessions, originated and
// retained messages) one Tick handles. More of them are due at once for the next
// one: 10,000 are some tens of milliseconds. It is part of what machines agree on.
const maxTickItems = 10000

// applyTick lets time act on what is due (I12, I15). What is handled, and in which
// order, follows from the logical state alone, not from what is hot.
func (s *Shard) applyTick(c *command.Tick) command.ResultCode {
	if s.restore != nil {
		return command.OK // nothing of it counts yet
	}
	limit := s.tickItems
	if c.Rules < 2 {
		limit = math.MaxInt
	}
	s.expiredAt = s.clock
	s.expireEntries(limit, c.Rules)
	s.expireLogs()
	s.assignLeft()
	s.expireSessions(limit, c)
	s.expireOrigins(limit)
	s.dropped.RetainedExpired += s.retained.expire(s.clock, limit)
	return command.OK
}

// expireSessions ends sessions and kept queues, fires wills and takes from members of shares what they have
// kept for too long, those that are due longest first.
func (s *Shard) expireSessions(limit int, c *command.Tick) {
	var due []*session
	for len(due) < limit {
		ss := s.timers.popDue(s.clock)
		if ss == nil {
			break
		}
		due = append(due, ss)
	}
	slices.SortFunc(due, compareSID)
	returned, trim := 0, trimBudget{entries: limit, bytes: trimBytes}
	for _, ss := range due {
		trim.entries -= s.expireIDs(ss, trim.entries)
		if ss.isStream() {
			s.trimStream(ss, &trim)
			continue
		}
		if ss.share != nil && ss.share.queue != nil {
			if ss.returnAt != 0 && ss.returnAt <= s.clock {
				s.endRest(ss)
			}
			s.updateLife(ss)
			continue
		}
		if ss.share != nil { // a kept queue has no other timer
			s.endShare(ss)
			continue
		}
		if ss.expiresAt != 0 && ss.expiresAt <= s.clock {
			if c.Rules >= 2 {
				s.sessionsExpired++
			}
			s.endSession(ss)
			continue
		}
		if ss.asleep() && ss.sn.sleepUntil <= s.clock {
			s.oversleep(ss, c.At)
		}
		if w := ss.will; w != nil && w.dueAt != 0 && w.dueAt <= s.clock {
			s.fireWill(ss)
		}
		if ss.returnAt != 0 && ss.returnAt <= s.clock && returned < limit { // else the next Tick does it
			returned += s.returnHeld(ss)
		}
		if due := ss.ackDue(); due != 0 && due <= s.clock && returned < limit {
			returned += s.timeOut(ss)
		}
		s.updateLife(ss)
	}
}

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

// expireEntries removes expired entries of inboxes, hot and cold ones in one order.
func (s *Shard) expireEntries(limit int, rules uint32) {
	hot, touched := s.dueHot(limit)
	cold := &s.due
	if !cold.read { // nothing cold was due, or it is the entry's second Tick
		*cold = dueScan{list: cold.list[:0], pos: s.expiryDone, more: s.coldExpiry != 0 && s.coldExpiry <= s.clock, next: s.coldExpiry}
	}
	last, left, maxBacklog := s.expiryDone, true, s.delayedLimit()
loop:
	for n := 0; n < limit && s.fatal == nil; n++ {
		for len(cold.list) == 0 && cold.more {
			// More than the prefetch found, as something of it is gone by now.
			if s.fail(s.readDue(s.clock, limit)) {
				return
			}
		}
		var d dueEntry
		switch {
		case len(cold.list) > 0 && (len(hot) == 0 || cold.list[0].compare(hot[0]) < 0):
			d = cold.list[0]
			cold.list = cold.list[1:]
			if !s.isDue(d) {
				n--
				continue
			}
		case len(hot) > 0:
			d = hot[0]
			hot = hot[1:]
		default:
			last, left = dueEntry{at: s.clock, sid: math.MaxUint64, seq: math.MaxUint64}, false
			break loop
		}
		if ss := s.byID[d.sid]; ss.isDelayed() && s.origins.bytes >= maxBacklog {
			if d.seq >= ss.box.hot {
				ss.box.expiresHot(d.at)
			}
			break
		}
		if ss := s.byID[d.sid]; ss.share != nil && !ss.isStream() {
			n += s.expireWaiting(ss, d.seq)
		} else {
			s.expireEntry(ss, d.seq, rules)
		}
		last = d
	}
	if s.coldExpiry != 0 {
		s.coldExpiry = cold.next
		if left { // for the next Tick
			s.coldExpiry = max(1, last.at)
		}
	}
	if rules >= 2 {
		s.expiryDone = last
	}
	s.endExpiry(touched, hot)
}

// endExpiry puts the sessions that a Tick looked at back into their heap.
func (s *Shard) endExpiry(touched []*session, hot []dueEntry) {
	s.due = dueScan{list: s.due.list[:0]}
	s.expireLater(hot)
	for _, ss := range touched {
		s.expiries.update(ss, ss.box.hotExpiry)
	}
}

// expireLater leaves entries to the next Tick.
func (s *Shard) expireLater(hot []dueEntry) {
	for _, d := range hot {
		s.byID[d.sid].box.expiresHot(d.at)
	}
}

// expiresHot notes that a hot entry expires.
func (b *inbox) expiresHot(at int64) {
	if b.hotExpiry == 0 || at < b.hotExpiry {
		b.hotExpiry = at
	}
}

// dueHot lists the hot entries that are due, in order, with the sessions that it looked at. Their hotExpiry
// is that of what is not in the list. If there are more than limit, it finds the first ones, and looks at few
// of the others.
func (s *Shard) dueHot(limit int) (list []dueEntry, touched []*session) {
	var last dueEntry // nothing behind it is among the first ones
	for {
		if len(s.expiries.heap) > 0 && last.at != 0 {
			if next := s.expiries.heap[0]; last.compare(dueEntry{at: next.expiry.due, sid: next.sid}) < 0 {
				break
			}
		}
		ss := s.expiries.popDue(s.clock)
		if ss == nil {
			break
		}
		touched = append(touched, ss)
		b := ss.box
		b.hotExpiry = 0
		for seq := b.hot; seq < b.next; seq++ {
			e := b.at(seq)
			if e.bits&bitLive == 0 || e.msg == nil || e.msg.expiresAt == 0 {
				continue
			}
			d := dueEntry{at: e.msg.expiresAt, sid: ss.sid, seq: seq}
			if d.at > s.clock || last.at != 0 && last.compare(d) < 0 {
				b.expiresHot(d.at)
				continue
			}
			// One that was looked at before was perhaps sent, and stays; one that is
			// with a member of a share is judged when it comes back.
			if d.compare(s.expiryDone) > 0 && (ss.share == nil || !ss.share.isAssigned(seq)) {
				list = append(list, d)
			}
			if len(list)/2 >= limit {
				slices.SortFunc(list, dueEntry.compare)
				s.expireLater(list[limit:])
				list = list[:limit]
				last = list[limit-1]
			}
		}
	}
	slices.SortFunc(list, dueEntry.compare)
	return list, touched
}

// isDue reports whether a cold entry of the expiry index is still to be expired.
func (s *Shard) isDue(d dueEntry) bool {
	ss := s.byID[d.sid]
	if ss == nil || ss.box == nil || d.seq >= ss.box.hot || ss.share != nil && ss.share.isAssigned(d.seq) {
		return false
	}
	c, ok := s.coldAt(ss, d.seq)
	return ok && c.bits&bitReceived == 0
}

// readDue reads on in the store's expiry index up to the clock, until it has found
// as many cold entries as the limit says, with the entries themselves.
func (s *Shard) readDue(clock int64, limit int) error {
	var bad error
	sc := &s.due
	found := 0
	sc.read, sc.more, sc.next = true, false, 0
	from := keyX(nil, sc.pos.at, sc.pos.sid, sc.pos.seq)
	start := len(sc.list)
	err := s.store.Iterate(append(from, 0), []byte{keyExpiry + 1}, func(k, _ []byte) bool {
		if len(k) != 25 {
			bad = fmt.Errorf("expiry index key of %d bytes: %w", len(k), ErrCorrupt)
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
		// Of a session that ended, the sweep has not come by yet.
		if ss := s.byID[d.sid]; ss != nil && ss.box != nil && d.seq < ss.box.hot && !ss.box.dead.contains(d.seq) {
			sc.list = append(sc.list, d)
			found++
		}
		return true
	})
	if err == nil {
		err = bad
	}
	if err != nil {
		return err
	}
	for _, d := range sc.list[start:] {
		if err := s.readInto(d.sid, d.seq); err != nil {
			return err
		}
	}
	return nil
}

// readInto reads a cold entry for coldAt, if it is there.
func (s *Shard) readInto(sid, seq uint64) error {
	if _, have := s.cold[coldKey{sid, seq}]; have {
		return nil
	}
	v, err := s.store.Get(keyU64s(nil, keyEntry, sid, seq))
	if errors.Is(err, ErrNotFound) {
		return nil // gone since the last write-back
	}
	if err != nil {
		return err
	}
	c, _, err := readEntry(seq, v)
	if err != nil {
		return err
	}
	s.cold[coldKey{sid, seq}] = c
	return nil
}

// expireEntry handles one expired entry that is live and queued. One that was perhaps
// sent stays: its delivery ends as it began (v5:MQTT-4.3.3-7, v5:MQTT-4.4.0-1), and who
// sends it knows whether it was sent. Older rules ended it, and told the client at
// QoS 2 to release a packet id.
func (s *Shard) expireEntry(ss *session, seq uint64, rules uint32) {
	if ss.isDelayed() {
		s.releaseDelayed(ss, seq)
		return
	}
	perhaps := seq <= ss.box.perhapsSent(ss)
	if perhaps && rules >= 2 {
		return
	}
	s.dropped.Expired++
	s.lost(ss).Expired++
	s.witnessEntry(FateExpired, ss, seq)
	if !perhaps || !s.receive(ss, seq) {
		s.finish(ss, seq)
	}
	s.rewatch(ss)
	if ss.full {
		s.checkFull(ss)
	}
}

// seqOfKey is the sequence in the key of an inbox entry.
func seqOfKey(k []byte) (uint64, error) {
	if len(k) != 17 {
		return 0, fmt.Errorf("inbox key of %d bytes: %w", len(k), ErrCorrupt)
	}
	return binary.BigEndian.Uint64(k[9:]), nil
}
