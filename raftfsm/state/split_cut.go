package state

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// applyCut ends a split that the control group has committed.
func (s *Shard) applyCut(c *command.ShardSplit) command.ResultCode {
	p := &s.split
	switch {
	case c.Generation == 0 || c.Slots.From >= c.Slots.To || c.Slots.To > router.Slots:
		return command.Invalid
	case !p.Phase.Child() && (c.Generation < p.Generation || c.Generation == p.Generation && c.Slots == p.Slots):
		return command.Duplicate
	case c.Force:
	case p.Phase != Frozen && p.Phase != CaughtUp, c.Attempt != p.Attempt, c.Generation != p.Generation+1,
		!p.Slots.Contains(c.Slots.From), !p.Slots.Contains(c.Slots.To - 1):
		return command.Invalid
	}
	wasChild := p.Phase.Child()
	p.Attempt = max(p.Attempt, c.Attempt)
	s.forceCut(c.Generation, c.Slots)
	if wasChild && s.fatal == nil { // nothing was prefetched for the rest of the entry
		batch := s.cmd.batch
		s.fail(s.prefetch(s.entry, s.messageNow()))
		s.cmd.batch = batch
	}
	return command.OK
}

// forceCut makes the shard serve a generation and a range, whatever its phase, and drops all keys outside the
// range. A child that has not loaded its parent becomes an empty shard.
func (s *Shard) forceCut(generation uint32, slots command.SlotRange) {
	p := &s.split
	switch {
	case p.Phase == Serving && p.Generation == generation && p.Slots == slots:
		return
	case !p.holdsState():
		s.wipeChild(p.Attempt, Wiped)
	case p.Phase.Child():
		s.leaveParent()
	}
	*p = splitState{SplitStatus: SplitStatus{Attempt: p.Attempt, Generation: generation, Slots: slots, CutIndex: s.matcher.index}}
	s.publishService()
	s.dropForeign()
	s.resume()
}

// leaveParent turns what refers to the parent's identity or log into the child's own.
func (s *Shard) leaveParent() {
	if planted("inherited-origin-dropped") {
		s.applyOriginDone(&command.OriginDone{Seqs: []command.Range{{To: s.lastOrigin}}})
	}
	a := ancestor{shard: s.split.Parent, lastOrigin: s.lastOrigin}
	s.addAncestor(a)
	s.ops.add(storeOp{key: appendU32([]byte{keyAncestor}, a.shard), value: putUvarint(nil, a.lastOrigin)})
	s.dropped, s.sessionsExpired = Dropped{}, 0 // the parent goes on reporting them
	s.ledger = ledger{in: s.queuedCopies(), partial: s.ledger.partial}
	for _, q := range s.queues.byID {
		q.woken = 0
	}
	for _, l := range s.lanes {
		for i := range l.kept {
			l.kept[i].results, l.dirty = withIndex(l.kept[i].results, s.matcher.index), true
		}
	}
}

// withIndex returns encoded results in which every log index is replaced. A gateway waits for the routes at
// the index of a result, and an index of the parent means nothing in the child's log.
func withIndex(results []byte, index uint64) []byte {
	var w command.ResultWriter
	var r command.Result
	for d := command.NewResultReader(results); ; {
		if ok, _ := d.Next(&r); !ok { // the state machine has encoded them itself
			return w.Bytes()
		}
		if r.Index != 0 {
			r.Index = index
		}
		w.Add(&r)
	}
}

// dropForeign drops the sessions, shares and retained messages that the other half keeps. They have not
// ended, so it causes no effect, originates nothing and counts nothing. It reads no inbox.
func (s *Shard) dropForeign() {
	s.removeLeftovers(len(s.leftovers)) // after a recovery, the new range may include their keys again
	s.dropForeignReceipts()
	dropped, full := s.dropped, len(s.fx.full)
	for _, sh := range s.shares.extract(func(sh *share) bool { return !s.answersFor(sh.key) }) {
		sh.forget(s) // the other half keeps it, so its partitions stay open
	}
	for _, st := range s.streams.extract(func(st *streamPartition) bool { return !s.answersFor(st.key) }) {
		st.forget(s)
	}
	s.sweepReplaced(func(key command.SessionKey, _ command.Owner) bool { return !s.owns(key.Tenant, key.ClientID) })
	s.routeChanges() // the leader sends a new dump in their place
	moved := s.sessions.extract(func(ss *session) bool {
		ss.moved = !s.ownsSlot(ss.slot)
		return ss.moved
	})
	s.leftovers = moved
	s.timers.heap.removeAll(func(q *queue) bool { return q.moved })
	s.ops.list = slices.Grow(s.ops.list, 2*len(moved)+s.subscriptions/2)
	for _, ss := range moved {
		s.dropSession(ss)
	}
	s.ledger.out += s.dropped.SessionEnded - dropped.SessionEnded
	s.dropped, s.fx.full = dropped, s.fx.full[:full]
	for _, t := range s.tenants {
		t.shapes = nil // updating them would lengthen the cut
		for _, r := range t.retained.extract(func(r *retained) bool { return !s.owns(t.name, r.topic) }) {
			s.retained.drop(r)
		}
	}
}

// dropSession is endSession for a session that lives on in the other half, and has left the sorted list.
func (s *Shard) dropSession(ss *session) {
	ss.detach(s)
	if ss.will != nil && planted("cut-fires-wills") {
		s.fireWill(ss)
	}
	for i := range ss.inbound {
		s.dropInbound(ss, &ss.inbound[i])
	}
	for _, u := range ss.subs {
		s.dropMovedSub(u)
	}
	s.setOwner(ss, ownerKey{})
	ss.inbound = nil
	ss.tenant.leftSessions++
	ss.retire(s, 0)
}

// dropMovedSub drops a subscription without recording a route change.
func (s *Shard) dropMovedSub(u *sub) {
	r := u.route
	if r.shared {
		s.forgetSub(u)
		return
	}
	r.touched = true // touchRoute skips it
	s.countRoute(u, -1)
	s.forgetSub(u)
	r.touched = false
	if r.unused() {
		r.left = true
		u.sess.tenant.leftRoutes++
	}
}

// leftoversPerWriteBack is how many sessions a write-back removes from the indexes. They take about 10 ms.
const leftoversPerWriteBack = 4096

// removeLeftovers removes up to limit dropped sessions from the maps and tries. That is half the work of a cut,
// and clients need not wait for it. Replicas call it at different log indexes, so it must change no state.
func (s *Shard) removeLeftovers(limit int) {
	keep := max(0, len(s.leftovers)-limit)
	for _, ss := range s.leftovers[keep:] {
		t := ss.tenant
		for _, u := range ss.subs {
			if u.shared {
				continue
			}
			t.stopMatching(u)
			if u.left {
				u.left = false
				t.leftRoutes--
				t.routes.remove(u.route)
			}
		}
		t.leftSessions--
		delete(t.sessions, ss.key.ClientID)
		delete(s.queues.byID, ss.sid)
	}
	clear(s.leftovers[keep:])
	if s.leftovers = s.leftovers[:keep]; keep == 0 {
		s.leftovers = nil
	}
}

// ancestor is a shard from which this one descends, with its last origin sequence at the split. A child has a
// higher number than its parent, so the order of the keys is the order of descent.
type ancestor struct {
	shard      uint32
	lastOrigin uint64
}

func (s *Shard) addAncestor(a ancestor) {
	s.ancestors = append(s.ancestors, a)
	s.sum.add(fold(fold(keyAncestor, uint64(a.shard)), a.lastOrigin))
}

func (s *Shard) loadAncestor(k, v []byte) error {
	if len(k) != 5 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	r := recordReader{b: v}
	s.addAncestor(ancestor{shard: binary.BigEndian.Uint32(k[1:]), lastOrigin: r.uint()})
	return r.err("ancestor")
}

// originShard returns the shard that originated a sequence. Both halves send what was unconfirmed at a split,
// and the targets discard the second copy because it has the same origin key.
func (s *Shard) originShard(seq uint64) uint32 {
	for _, a := range s.ancestors {
		if seq <= a.lastOrigin && !planted("inherited-origin-rekeyed") {
			return a.shard
		}
	}
	return s.id
}
