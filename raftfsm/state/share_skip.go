package state

import (
	"cmp"
	"slices"
)

// skipped describes the messages that a share has skipped. They are the entries from low to share.cursor that are
// neither returned, parked nor assigned, so their number needs no bound.
type skipped struct {
	low  uint64 // 0 if there are none
	scan uint64 // the next entry to offer again
	// all covers the sizes of all skipped messages, and scanned those below scan.
	all, scanned sizeRange
}

// sizeRange is a range of packet sizes, without to. The zero value is empty.
type sizeRange struct{ from, to uint64 }

func (r *sizeRange) add(size uint64) {
	r.from, r.to = min(cmp.Or(r.from, size), size), max(r.to, size+1)
}

func (r sizeRange) covers(o sizeRange) bool { return o.to == 0 || r.from <= o.from && o.to <= r.to }

// fields returns what the share's record stores.
func (k *skipped) fields() [6]*uint64 {
	return [...]*uint64{&k.low, &k.scan, &k.all.from, &k.all.to, &k.scanned.from, &k.scanned.to}
}

// skipWork limits how many messages one log entry skips.
type skipWork struct {
	items int
	// unfinished makes the leader propose a Tick. It has no effect on the replicated state.
	unfinished bool
}

// maySkip reports whether this log entry has done at most so many items of work. If not, a Tick continues.
func (s *Shard) maySkip(most int) bool {
	w := &s.skipWork
	w.unfinished = w.unfinished || w.items > most
	return w.items <= most
}

// skip passes over a waiting message that fits only disconnected members. It returns false if a Tick has to do that.
func (sh *share) skip(s *Shard, num uint64, msg *message) bool {
	if !s.maySkip(s.tickItems) {
		return false
	}
	s.skipWork.items += 1 + len(msg.body)/itemBytes
	k := &sh.skipped
	size, _ := packetSize(msg)
	sh.pass(num)
	k.low = min(cmp.Or(k.low, num), num)
	k.all.add(size)
	k.scanned.add(size)
	sh.markDirty(s)
	return true
}

// offlineSizes returns the sizes that fit only disconnected members.
func (sh *share) offlineSizes() (r sizeRange) {
	for _, m := range sh.members {
		if m.node != "" {
			r.from = max(r.from, m.sizeLimit())
		} else if !m.left {
			r.to = max(r.to, m.sizeLimit())
		}
	}
	return r
}

// offerSkipped returns the next skipped message to the front of the queue, if the members have changed so that it
// may not have to wait any more. It leaves half of the entry's work to newer messages.
func (sh *share) offerSkipped(s *Shard) {
	k := &sh.skipped
	if k.low == 0 {
		return
	}
	waiting := sh.offlineSizes()
	if waiting.covers(k.all) || !s.maySkip(s.tickItems/2) {
		return
	}
	sh.markDirty(s)
	if !waiting.covers(k.scanned) {
		k.scan, k.scanned = 0, sizeRange{}
	}
	if first, ok := sh.firstReturned(); ok && first < max(k.scan, k.low) {
		return
	}
	if num, ok := sh.nextSkipped(s, k.scan); ok {
		sh.back.add(num)
		if k.scan = num + 1; k.low == num {
			k.low++
		}
	} else {
		k.all = k.scanned
	}
}

// nextSkipped returns the first skipped message from a number on.
func (sh *share) nextSkipped(s *Shard, from uint64) (num uint64, ok bool) {
	k := &sh.skipped
	if k.low == 0 {
		return 0, false
	}
	listed := func(m *member) bool { return m.assigned.contains(num) || m.parked.contains(num) }
	num = s.queues.next(&sh.queue, max(from, k.low))
	for num < sh.cursor && (sh.back.contains(num) || sh.rests(s, num) || slices.ContainsFunc(sh.members, listed)) {
		num = s.queues.next(&sh.queue, num+1)
	}
	if ok = num < sh.cursor; from <= k.low {
		if k.low = num; !ok {
			*k = skipped{}
		}
		sh.markDirty(s)
	}
	return num, ok
}
