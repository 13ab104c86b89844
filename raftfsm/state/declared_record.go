package state

import (
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// appendDeclared writes the part of a share's record that only a declared queue has.
func (sh *share) appendDeclared(dst []byte) []byte {
	q := sh.declared
	dst = putUvarint(putBlob(dst, q.Append(nil)), q.duplicates)
	dst = putUvarint(putUvarint(dst, uint64(q.restEnd)), q.resumed)
	dst = putRanges(putRanges(putRanges(dst, q.suspects), q.failed), q.resting)
	dst = putUvarint(dst, uint64(len(q.failures)))
	for _, num := range slices.Sorted(maps.Keys(q.failures)) {
		dst = putUvarint(putUvarint(dst, num), uint64(q.failures[num]))
	}
	for _, m := range sh.members {
		dst = putFlag(dst, m.proven)
	}
	return dst
}

func (r *recordReader) declared(sh *share) {
	q := &declared{QueueOptions: r.queueOptions(), duplicates: r.uint(), failures: make(map[uint64]uint32)}
	sh.declared, q.restEnd, q.resumed = q, r.int(), r.uint()
	q.suspects, q.failed, q.resting = r.ranges(), r.ranges(), r.ranges()
	for n := r.uint(); n > 0 && len(r.b) > 0 && !r.bad; n-- {
		num := r.uint()
		q.failures[num] = r.u32()
	}
	for _, m := range sh.members {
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
