package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Bits of a share's record.
const (
	shareFull     = 1 << 0
	shareTerms    = 1 << 1 // keep, strategy and the time of the end follow the bits
	shareHome     = 1 << 2 // the number of partitions follows the terms
	shareOpen     = 1 << 3
	shareSizes    = 1 << 4 // each member ends with its tooLarge
	shareDeclared = 1 << 5 // appendDeclared follows the members
	shareRetests  = 1 << 6 // declared.retests follows that
	shareSkipped  = 1 << 7 // skipped.fields follow that
	shareJobs     = 1 << 8 // declared.jobs follows the retests, and declared.keys follows that
	sharePaused   = 1 << 10
	shareAwaits   = 1 << 11 // awaitedUntil follows the number of partitions; from format 18
	shareShelf    = 1 << 12 // declared.shelf follows declared.keys; from format 18
)

func (sh *share) recordBits() (bits uint64) {
	if sh.full {
		bits = shareFull
	}
	if sh.hasSizeLimit() {
		bits |= shareSizes
	}
	if sh.declared != nil {
		bits |= shareDeclared
		if len(sh.declared.retests) > 0 {
			bits |= shareRetests
		}
		if !sh.declared.isEmpty() {
			bits |= shareJobs
		}
		if sh.declared.shelf != nil {
			bits |= shareShelf
		}
		if sh.declared.pausedByOperator {
			bits |= sharePaused
		}
	}
	if sh.skipped.low != 0 {
		bits |= shareSkipped
	}
	bits |= sh.feed.recordBit()
	if sh.awaitedUntil != 0 {
		bits |= shareAwaits
	}
	if sh.open {
		bits |= shareOpen
	}
	if sh.part.Index == 0 && sh.part.Count != 0 {
		bits |= shareHome
	}
	return bits
}

// appendLogical writes what replicas agree on of a share: bits, terms, partitions, sid, next, count,
// bytes, cursor, back, turn, sticky; and of each member: client id, bits, epoch, fence, node,
// incarnation, room, QoS, turn, assigned, parked.
func (sh *share) appendLogical(dst []byte) []byte {
	b, bits := sh.box, sh.recordBits()
	if sh.keepS == 0 && sh.strategy == 0 && sh.deleteAt == 0 { // the bytes and the digest that older programs have
		dst = putUvarint(dst, bits)
	} else {
		dst = putUvarint(putUvarint(dst, bits|shareTerms), uint64(sh.keepS))
		dst = putUvarint(putUvarint(dst, uint64(sh.strategy)), uint64(sh.deleteAt))
	}
	if bits&shareHome != 0 {
		dst = putUvarint(dst, uint64(sh.part.Count))
	}
	if bits&shareAwaits != 0 {
		dst = putUvarint(dst, uint64(sh.awaitedUntil))
	}
	dst = putUvarint(dst, sh.sid)
	dst = putUvarint(putUvarint(putUvarint(dst, b.next), b.count), b.bytes)
	dst = putRanges(putUvarint(dst, sh.cursor), sh.back)
	dst = putBlob(putUvarint(dst, sh.turn), sh.sticky)
	dst = putUvarint(dst, uint64(len(sh.members)))
	for _, m := range sh.members {
		dst = putFlag(putBlob(dst, m.client), m.left)
		dst = putUvarint(putBlob(putUvarint(putUvarint(dst, m.epoch), m.fence), m.node), m.incarnation)
		dst = putUvarint(putUvarint(putUvarint(dst, uint64(m.room)), uint64(m.qos)), m.turn)
		dst = putRanges(putRanges(dst, m.assigned), m.parked)
		if bits&shareSizes != 0 {
			dst = putUvarint(dst, m.tooLarge)
		}
	}
	if sh.declared != nil {
		dst = sh.appendDeclared(dst)
	}
	if bits&shareRetests != 0 {
		dst = putRanges(dst, sh.declared.retests)
	}
	if bits&shareJobs != 0 {
		dst = sh.declared.append(dst)
	}
	dst = sh.keyOrder().append(dst)
	if bits&shareShelf != 0 {
		dst = sh.declared.shelf.append(dst)
	}
	if bits&shareSkipped != 0 {
		for _, f := range sh.skipped.fields() {
			dst = putUvarint(dst, *f)
		}
	}
	return sh.feed.appendRecord(dst)
}

func (s *Shard) loadShare(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	if !validShareKey(key.ClientID) {
		return fmt.Errorf("share %q: %w", key.ClientID, ErrCorrupt)
	}
	sh := newShare(s.makeTenant(key.Tenant), key.ClientID)
	r := recordReader{b: v}
	bits := r.uint()
	if bits&shareTerms != 0 {
		sh.keepS, sh.strategy, sh.deleteAt = r.u32(), command.ShareStrategy(r.u32()), r.int()
	}
	if bits&shareHome != 0 {
		sh.part.Count = uint16(r.uint())
	}
	if bits&shareAwaits != 0 {
		sh.awaitedUntil = r.int()
	}
	sh.open, sh.full, sh.sid = bits&shareOpen != 0, bits&shareFull != 0, r.uint()
	sh.box.next, sh.box.count, sh.box.bytes = r.uint(), r.uint(), r.uint()
	sh.cursor, sh.back = r.uint(), r.ranges()
	sh.turn, sh.sticky = r.uint(), r.string()
	for n := r.uint(); n > 0 && len(r.b) > 0; n-- {
		m := &member{client: r.string(), left: r.flag(), epoch: r.uint(), fence: r.uint(), node: r.string(), incarnation: r.uint()}
		m.room, m.qos, m.turn = uint16(r.uint()), byte(r.uint()), r.uint()
		m.assigned, m.parked = r.ranges(), r.ranges()
		if bits&shareSizes != 0 {
			m.tooLarge = r.uint()
		}
		sh.addLoaded(m)
	}
	if bits&shareDeclared != 0 {
		if r.declared(sh); bits&shareRetests != 0 {
			sh.declared.retests = r.ranges()
		}
		if bits&shareJobs != 0 {
			sh.declared.jobs = r.jobs()
		}
		sh.declared.keys, sh.declared.pausedByOperator = r.keyOrder(sh.declared.OrderKey), bits&sharePaused != 0
		if bits&shareShelf != 0 {
			r.shelf(sh.declared)
		}
	}
	if bits&shareSkipped != 0 {
		for _, f := range sh.skipped.fields() {
			*f = r.uint()
		}
	}
	if bits&(shareSkipped|shareSizes) != 0 && s.skipsOfflineMembers() || sh.hasJobsToLineUp() {
		s.skipWork.unfinished = true
	}
	sh.feed = r.feed(bits)
	if err := sh.box.readTail(&r); err != nil {
		return err
	}
	sh.register(s)
	for _, m := range sh.online {
		sh.updateReady(m)
	}
	return r.err("share")
}

func (sh *share) addLoaded(m *member) {
	m.count = m.assigned.size()
	sh.assigned += m.count
	sh.parked += m.parked.size()
	sh.members = append(sh.members, m)
	if !m.left {
		sh.present++
	}
	if m.node != "" {
		sh.online = append(sh.online, m)
		sh.joinNode(m)
	}
}
