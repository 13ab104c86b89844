package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func (ss *session) appendDead(dst []byte) []byte {
	dst = putFlag(putUvarint(dst, ss.sid), ss.full)
	return putUvarint(putUvarint(putUvarint(dst, ss.box.next), ss.box.count), ss.box.bytes)
}

func (s *Shard) loadDead(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	ss := s.findShare(key.Tenant, key.ClientID)
	if ss == nil || ss.share.queue == nil {
		return fmt.Errorf("record belongs to an unknown queue: %w", ErrCorrupt)
	}
	r := recordReader{b: v}
	dead := s.addDead(ss, r.uint())
	dead.inStore, dead.full = true, r.flag()
	dead.box.next, dead.box.count, dead.box.bytes = r.uint(), r.uint(), r.uint()
	if err := dead.box.readTail(&r); err != nil {
		return err
	}
	return r.err("dead letters")
}

// appendDeclared writes the part of a share's record that only a declared queue has.
func (ss *session) appendDeclared(dst []byte) []byte {
	q := ss.share.queue
	dst = putUvarint(putBlob(dst, q.Append(nil)), q.duplicates)
	dst = putUvarint(putUvarint(dst, uint64(ss.returnAt)), q.resumed)
	dst = putRanges(putRanges(putRanges(dst, q.suspects), q.failed), q.resting)
	dst = putUvarint(dst, uint64(len(q.failures)))
	for _, num := range slices.Sorted(maps.Keys(q.failures)) {
		dst = putUvarint(putUvarint(dst, num), uint64(q.failures[num]))
	}
	for _, m := range ss.share.members {
		dst = putFlag(dst, m.proven)
	}
	return dst
}

func (r *recordReader) declared(ss *session) {
	q := &declared{QueueOptions: r.queueOptions(), duplicates: r.uint(), failures: make(map[uint64]uint32)}
	ss.share.queue, ss.returnAt, q.resumed = q, r.int(), r.uint()
	q.suspects, q.failed, q.resting = r.ranges(), r.ranges(), r.ranges()
	for n := r.uint(); n > 0 && len(r.b) > 0 && !r.bad; n-- {
		num := r.uint()
		q.failures[num] = r.u32()
	}
	for _, m := range ss.share.members {
		m.proven = r.flag()
	}
}

func (r *recordReader) queueOptions() (o command.QueueOptions) {
	if o.Decode(r.blob()) != nil {
		r.bad = true
	}
	return o
}

// appendWatch writes a member's watch, and the options of each of its holds.
func (b *inbox) appendWatch(dst []byte) []byte {
	w := b.watch
	dst = putUvarint(putUvarint(putRanges(dst, w.suspects), w.timed), uint64(w.due))
	dst = putUvarint(putFlag(putFlag(putFlag(dst, w.overdue), w.renewed), w.proven), w.oldest)
	for i := range b.holds {
		dst = putBlob(dst, b.holds[i].options.Append(nil))
	}
	return dst
}

func (r *recordReader) watch(b *inbox) {
	b.watch = &watch{
		suspects: r.ranges(), timed: r.uint(), due: r.int(),
		overdue: r.flag(), renewed: r.flag(), proven: r.flag(), oldest: r.uint(),
	}
	for i := range b.holds {
		b.holds[i].options = r.queueOptions()
	}
}
