package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// maxKeyTurns bounds the keys that wait for a worker. Later jobs stay above the cursor, where they cost no memory.
	maxKeyTurns = 1024
	// maxKeyLabel limits how much of a key is kept to show it to operators.
	maxKeyLabel = 128
)

// keyOrder lets each key of a queue have one job in flight. Every job below the share's cursor is in the line of its
// key. Only the first job of a line, its head, can be assigned or rest. The others are a linked list in the store, so
// memory grows with the number of lines and not with their length. The line of a head on the shelf is there too.
type keyOrder struct {
	levels command.KeyLevels
	byHash map[uint64]*keyLine // keys with the same hash share a line
	byHead map[uint64]*keyLine
	turns  []uint64 // the heads that wait for a worker, in the order in which they began to wait
	behind uint64   // the jobs in all lines that are no heads
}

// keyLine holds the unfinished jobs of a key.
type keyLine struct {
	hash, head         uint64
	first, last, count uint64 // of the jobs behind the head
	label              string // the key, once a job has waited behind another
	hasTurn            bool   // head is in keyOrder.turns
}

// newKeyOrder returns nil for a queue without an order key.
func newKeyOrder(orderKey string) *keyOrder {
	levels, err := command.ParseOrderKey(orderKey)
	if err != nil {
		return nil
	}
	return &keyOrder{levels: levels, byHash: map[uint64]*keyLine{}, byHead: map[uint64]*keyLine{}}
}

// keyOrder returns nil unless the share is a queue with an order key.
func (sh *share) keyOrder() *keyOrder {
	if sh.declared == nil {
		return nil
	}
	return sh.declared.keys
}

// lineUp gives a turn to the heads that have returned or rested, and then moves new jobs into their lines. It also does
// so while all workers are busy, so that it finds the keys behind a long backlog of another.
func (sh *share) lineUp(s *Shard) {
	k := sh.keyOrder()
	if k == nil {
		return
	}
	for _, r := range sh.back {
		sh.markDirty(s)
		for num := r.From; num <= r.To; num++ {
			k.giveTurn(k.byHead[num])
		}
	}
	sh.back = nil
	for sh.hasJobsToLineUp() && s.fatal == nil && s.maySkip(s.tickItems) {
		num, _ := sh.front(s, sh.cursor)
		msg := s.queues.message(&sh.queue, num)
		if msg == nil {
			return
		}
		_, topic := packetSize(msg)
		var buf [maxKeyLabel]byte
		sh.joinLine(s, num, k.levels.AppendKey(buf[:0], topic))
		s.skipWork.items += 1 + len(msg.body)/itemBytes
		s.msgs.release(msg)
		sh.cursor = num + 1
		sh.markDirty(s)
	}
}

func (sh *share) hasJobsToLineUp() bool {
	k := sh.keyOrder()
	return k != nil && sh.box.count > uint64(len(k.byHead))+k.behind+sh.declared.shelf.size() &&
		len(k.turns) < maxKeyTurns && sh.declared.restingCount < maxRestingJobs
}

func (sh *share) joinLine(s *Shard, num uint64, key []byte) {
	k, hash := sh.declared.keys, xxhash.Sum64(key)
	if planted("key-jobs-do-not-wait") {
		hash = num
	}
	l := sh.findLine(s, hash)
	if l == nil {
		l = &keyLine{hash: hash, head: num}
		k.byHash[hash], k.byHead[num] = l, l
		k.giveTurn(l)
		return
	}
	was := *l
	if l.count == 0 {
		l.first, l.label = num, strings.ToValidUTF8(string(key[:min(len(key), maxKeyLabel)]), "")
	} else {
		last := s.readLink(sh.sid, l.last)
		last.next = num
		s.writeLink(sh.sid, l.last, last)
	}
	s.writeLink(sh.sid, num, keyLink{hash: hash, prev: l.last})
	l.last = num
	l.count++
	k.behind++
	sh.saveLine(s, &was, l)
}

// findLine returns the line of a key, or nil. saveLine must follow a change.
func (sh *share) findLine(s *Shard, hash uint64) *keyLine {
	if l := sh.declared.keys.byHash[hash]; l != nil {
		return l
	}
	return sh.declared.shelf.line(s, hash)
}

func (sh *share) saveLine(s *Shard, was, l *keyLine) {
	if q := sh.declared; q.keys.byHash[l.hash] == nil {
		q.shelf.replaceLine(s, was, l)
	}
}

// leaveLine precedes the removal of a job from the queue. The next job of its key becomes the head.
func (sh *share) leaveLine(s *Shard, num uint64) {
	k := sh.keyOrder()
	if k == nil || num >= sh.cursor {
		return
	}
	sh.markDirty(s)
	l := k.byHead[num]
	if l == nil {
		sh.unlink(s, num)
		return
	}
	k.takeTurn(num)
	if delete(k.byHead, num); l.count == 0 {
		delete(k.byHash, l.hash)
		return
	}
	l.head = l.first
	sh.unlink(s, l.head)
	k.byHead[l.head] = l
	k.giveTurn(l)
}

// unlink removes a job that is behind the head of its line.
func (sh *share) unlink(s *Shard, num uint64) {
	k, link := sh.declared.keys, s.readLink(sh.sid, num)
	l := sh.findLine(s, link.hash)
	if s.fatal != nil || l == nil {
		s.fail(errLinkCorrupt(sh.sid, num))
		return
	}
	was := *l
	switch {
	case l.count == 1:
		l.first, l.last = 0, 0
	case num == l.first:
		l.first = link.next
	case num == l.last:
		l.last = link.prev
	default:
		before, after := s.readLink(sh.sid, link.prev), s.readLink(sh.sid, link.next)
		before.next, after.prev = link.next, link.prev
		s.writeLink(sh.sid, link.prev, before)
		s.writeLink(sh.sid, link.next, after)
	}
	s.deleteLink(sh.sid, num)
	l.count--
	k.behind--
	sh.saveLine(s, &was, l)
}

func (k *keyOrder) giveTurn(l *keyLine) {
	l.hasTurn, k.turns = true, append(k.turns, l.head)
}

func (k *keyOrder) nextTurn() (uint64, bool) {
	if len(k.turns) == 0 {
		return 0, false
	}
	return k.turns[0], true
}

// takeTurn removes a head from the turns, if it is there. k may be nil.
func (k *keyOrder) takeTurn(head uint64) {
	if k == nil || !k.byHead[head].hasTurn {
		return
	}
	k.byHead[head].hasTurn = false
	if at := slices.Index(k.turns, head); at == 0 {
		k.turns = k.turns[1:]
	} else {
		k.turns = slices.Delete(k.turns, at, at+1)
	}
}

// waits reports whether a job below the cursor waits for its key or for a worker. k may be nil.
func (k *keyOrder) waits(num uint64) bool {
	return k != nil && (k.byHead[num] == nil || k.byHead[num].hasTurn)
}

// oldestInLine returns the oldest job that has a turn or is next behind an assigned one, or noSeq.
func (sh *share) oldestInLine() uint64 {
	k, oldest := sh.keyOrder(), uint64(noSeq)
	if k == nil {
		return oldest
	}
	if len(k.turns) > 0 {
		oldest = slices.Min(k.turns)
	}
	for _, m := range sh.members {
		for _, r := range m.assigned {
			for num := r.From; num <= r.To; num++ {
				if l := k.byHead[num]; l.count > 0 {
					oldest = min(oldest, l.first)
				}
			}
		}
	}
	return oldest
}

// longestLine returns the key with the most jobs behind its head, and their number. k and f may be nil.
func (k *keyOrder) longestLine(f *shelf) (key string, jobs uint64) {
	if k == nil {
		return "", 0
	}
	key, jobs = f.longestLine()
	for _, l := range k.byHead {
		if l.count > jobs || l.count == jobs && l.label < key {
			key, jobs = l.label, l.count
		}
	}
	return key, jobs
}

// append writes the part of a share's record that a queue with an order key has. k may be nil.
func (k *keyOrder) append(dst []byte) []byte {
	if k == nil {
		return dst
	}
	dst = putUvarint(dst, uint64(len(k.byHead)))
	for _, head := range slices.Sorted(maps.Keys(k.byHead)) {
		dst = k.byHead[head].append(dst)
	}
	dst = putUvarint(dst, uint64(len(k.turns)))
	for _, head := range k.turns {
		dst = putUvarint(dst, head)
	}
	return dst
}

func (l *keyLine) append(dst []byte) []byte {
	dst = putUvarint(putUvarint(putUvarint(dst, l.head), l.hash), l.count)
	return putBlob(putUvarint(putUvarint(dst, l.first), l.last), l.label)
}

func (r *recordReader) keyLine() *keyLine {
	return &keyLine{head: r.uint(), hash: r.uint(), count: r.uint(), first: r.uint(), last: r.uint(), label: r.string()}
}

func (r *recordReader) keyOrder(orderKey string) *keyOrder {
	k := newKeyOrder(orderKey)
	if k == nil {
		return nil
	}
	for n := r.uint(); n > 0 && len(r.b) > 0 && !r.bad; n-- {
		l := r.keyLine()
		k.byHash[l.hash], k.byHead[l.head] = l, l
		k.behind += l.count
	}
	for n := r.uint(); n > 0 && !r.bad; n-- {
		if l := k.byHead[r.uint()]; l != nil {
			k.giveTurn(l)
		} else {
			r.bad = true
		}
	}
	return k
}
