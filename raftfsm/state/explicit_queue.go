package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// restartAssignment precedes options that change how an existing share finishes or orders its jobs. All of them wait
// again. Members have some only if they joined while the options were on their way, and they keep those copies.
func (sh *share) restartAssignment(s *Shard, o command.QueueOptions) {
	q := sh.declared
	s.touchRoute(sh.tenant, sh.route)
	s.ledger.partial = s.ledger.partial || sh.assigned > 0
	sh.unpark(sh.members...)
	for _, m := range slices.Clone(sh.members) {
		sh.takeBack(s, m, sh.notHeld(m, &command.ShareMember{}))
		sh.dropMember(m)
	}
	q.keys.deleteLinks(s, sh.sid)
	q.shelf.delete(s)
	sh.cursor, sh.box.dropFrom, sh.back, sh.skipped = 1, 0, nil, skipped{}
	q.jobs, q.index, q.restEnd, q.keys = jobs{}, nil, 0, newKeyOrder(o.OrderKey)
}

// assignExplicit is assignBehind for a queue with explicit answers.
func (sh *share) assignExplicit(s *Shard, most *int) {
	q := sh.declared
	for sh.shelveDelayed(s); s.fatal == nil; {
		sh.wakeShelved(s)
		if sh.lineUp(s); len(sh.ready) == 0 || s.awaitsConfirmations() {
			return
		}
		sh.offerSkipped(s) // jobs were skipped only before a change to explicit answers
		num, ok := sh.nextJob(s)
		if !ok {
			return
		}
		msg := s.queues.message(&sh.queue, num)
		if msg == nil {
			return
		}
		if msg.expiresAt != 0 && msg.expiresAt <= s.messageNow() {
			if ok = *most > 0; ok {
				*most -= 1 + sh.expireWaiting(s, num)
			}
		} else if m := sh.leastBusy(s, msg); m != nil {
			q.keys.takeTurn(num)
			sh.stopResting(s, num)
			sh.give(s, m, num, msg)
		} else if ok = s.maySkip(s.tickItems); ok { // only a busy or disconnected worker accepts its size
			s.skipWork.items += 1 + len(msg.body)/itemBytes
			q.keys.takeTurn(num)
			sh.rest(s, num)
			q.deferred.add(num)
		}
		if s.msgs.release(msg); !ok {
			return
		}
	}
}

// nextJob prefers the oldest job that has waited for a worker which accepts its size, once there is one.
func (sh *share) nextJob(s *Shard) (uint64, bool) {
	if deferred := sh.declared.deferred; len(deferred) > 0 {
		if msg := s.queues.message(&sh.queue, deferred[0].From); msg != nil {
			defer s.msgs.release(msg)
			if sh.leastBusy(s, msg) != nil {
				return deferred[0].From, true
			}
		}
	}
	if k := sh.declared.keys; k != nil {
		return k.nextTurn()
	}
	return sh.nextAssignable(s)
}

// leastBusy returns the free worker with the fewest jobs among those that may accept the size of a job, or nil. If no
// member of the queue does, any worker gets the job, and its refusal makes the job a dead letter.
func (sh *share) leastBusy(s *Shard, msg *message) (best *member) {
	var size uint64
	for _, m := range sh.ready {
		if m.tooLarge != 0 && size == 0 {
			size, _ = packetSize(msg)
		}
		if m.accepts(size) && (best == nil || m.count < best.count || m.count == best.count && m.turn < best.turn) {
			best = m
		}
	}
	if best == nil {
		if _, fits := sh.fitMember(s, sh.ready[0], msg); !fits {
			return sh.ready[0]
		}
	}
	return best
}
