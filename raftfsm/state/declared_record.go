package state

import (
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// The flags of a member in the record of a declared queue.
const (
	memberProven = 1 << iota
	memberBeforeExplicit
)

// appendDeclared writes the part of a share's record that only a declared queue has.
func (sh *share) appendDeclared(dst []byte) []byte {
	q := sh.declared
	dst = putUvarint(putBlob(dst, q.Append(nil)), q.duplicates)
	dst = putUvarint(putUvarint(dst, uint64(q.restEnd)), q.resumed)
	dst = putRanges(putRanges(putRanges(dst, q.suspects), q.failed), q.paused)
	dst = putUvarint(dst, uint64(len(q.failures)))
	for _, num := range slices.Sorted(maps.Keys(q.failures)) {
		dst = putUvarint(putUvarint(dst, num), uint64(q.failures[num]))
	}
	for _, m := range sh.members {
		var bits uint64
		if m.proven {
			bits |= memberProven
		}
		if m.beforeExplicit {
			bits |= memberBeforeExplicit
		}
		dst = putUvarint(dst, bits)
	}
	return dst
}

func (r *recordReader) declared(sh *share) {
	q := newDeclared()
	q.QueueOptions, q.duplicates = r.queueOptions(), r.uint()
	sh.declared, q.restEnd, q.resumed = q, r.int(), r.uint()
	q.suspects, q.failed, q.paused = r.ranges(), r.ranges(), r.ranges()
	for n := r.uint(); n > 0 && len(r.b) > 0 && !r.bad; n-- {
		num := r.uint()
		q.failures[num] = r.u32()
	}
	for _, m := range sh.members {
		bits := r.uint()
		m.proven, m.beforeExplicit = bits&memberProven != 0, bits&memberBeforeExplicit != 0
		r.bad = r.bad || bits > memberProven|memberBeforeExplicit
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
	w := &watch{suspects: r.ranges()}
	w.timed, w.due = r.uint(), r.int()
	w.overdue, w.renewed, w.proven, w.oldest = r.flag(), r.flag(), r.flag(), r.uint()
	b.watch = w
	for i := range b.holds {
		b.holds[i].options = r.queueOptions()
	}
}

// isEmpty reports whether a record can omit the jobs. Only jobs with retries are deferred or run alone.
func (q *jobs) isEmpty() bool {
	return len(q.retries) == 0 && q.restingCount == 0 && q.shelf == nil && q.aloneSince == 0 && q.rejected == 0 && q.sentQoS0 == 0
}

func (q *jobs) append(dst []byte) []byte {
	dst = putUvarint(putUvarint(dst, q.rejected), q.sentQoS0)
	dst = putUvarint(putUvarint(dst, uint64(q.aloneSince)), uint64(q.aloneAfter))
	dst = putRanges(putRanges(putRanges(putRanges(dst, q.resting), q.deferred), q.blocked), q.alone)
	dst = putUvarint(dst, uint64(len(q.retries)))
	last := uint64(0)
	for _, r := range q.retries {
		dst = putFlag(putUvarint(putUvarint(putUvarint(dst, r.num-last), uint64(r.due)), uint64(r.attempts)), r.timedOut)
		last = r.num
	}
	return dst
}

func (r *recordReader) jobs() (q jobs) {
	q.rejected, q.sentQoS0, q.aloneSince, q.aloneAfter = r.uint(), r.uint(), r.int(), r.int()
	q.resting, q.deferred, q.blocked, q.alone = r.ranges(), r.ranges(), r.ranges(), r.ranges()
	q.restingCount = q.resting.size()
	last := uint64(0)
	for n := r.uint(); n > 0 && len(r.b) > 0 && !r.bad; n-- {
		last += r.uint()
		q.retries = append(q.retries, retry{num: last, due: r.int(), attempts: r.u32(), timedOut: r.flag()})
	}
	return q
}

// hasJobs reports whether a member's record needs appendJobs.
func (b *inbox) hasJobs() bool {
	return b.watch != nil && (len(b.watch.abandoned) > 0 ||
		slices.ContainsFunc(b.holds, func(h hold) bool { return h.declared || h.passed != 0 || h.items[0].since != 0 }))
}

// appendJobs writes a member's timers. Those that run are the first of their hold, and a 0 ends them.
func (b *inbox) appendJobs(dst []byte) []byte {
	dst = putRanges(dst, b.watch.abandoned)
	for i := range b.holds {
		h := &b.holds[i]
		dst = putUvarint(putFlag(dst, h.declared), h.passed)
		for _, it := range h.items {
			if dst = putUvarint(dst, uint64(it.since)); it.since == 0 {
				break
			}
		}
	}
	return dst
}

func (r *recordReader) heldJobs(b *inbox) {
	b.watch.abandoned = r.ranges()
	for i := range b.holds {
		h := &b.holds[i]
		h.declared, h.passed = r.flag(), r.uint()
		for j := range h.items {
			if h.items[j].since = r.int(); h.items[j].since == 0 {
				break
			}
		}
	}
}
