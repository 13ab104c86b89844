package session

import "github.com/flotilla-mqtt/flotilla/internal/lib/admission"

// replayedPerCost is how many small retained messages cost as much as the read of their page.
const replayedPerCost = 4

// replayCost is the cost in admission control of one page for each replay: its read, and what the read has found.
func replayCost(group []*replay) (cost int) {
	for _, r := range group {
		cost += 1 + len(r.page)/replayedPerCost + len(r.page)*r.size/workPerCost
	}
	return cost
}

// admitReplayLocked reports whether the pump may read pages now. If not, another goroutine waits for the turn, so
// that the pump can deliver the inbox meanwhile.
func (sc *scheduler) admitReplayLocked() (ok bool) {
	q := sc.retained.replays
	if !q.ticket.Empty() {
		return true
	}
	if q.ticket, ok = sc.cfg.Admission.TryAcquire(admission.Subscribe, 1); !ok {
		q.awaitsTicket = true
		sc.life.startLocked()
		go sc.awaitReplayTurn(admission.Demand{Cost: min(len(q.of), replayFirst), Backlog: len(q.of) + q.lastCost})
	}
	return ok
}

// awaitReplayTurn has no timeout, because overload must not close a connection.
func (sc *scheduler) awaitReplayTurn(demand admission.Demand) {
	defer sc.life.exited()
	defer sc.guard("pump")
	turn, _ := sc.cfg.Admission.Enqueue(admission.Subscribe, sc.params.ident.Tenant, demand).Wait(sc.life.ctx)
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.retained.replays.ticket, sc.retained.replays.awaitsTicket = turn, false
	if sc.wantPumpLocked(); !sc.pumping {
		sc.endReplayTurnLocked()
		sc.answerWakeLocked()
	}
}

// chargeReplaysLocked corrects the cost of the turn, which is known only after the read.
func (sc *scheduler) chargeReplaysLocked(group []*replay) {
	sc.retained.replays.lastCost = replayCost(group)
	if turn := &sc.retained.replays.ticket; !turn.Empty() {
		charged := sc.cfg.Admission.Split(turn, sc.retained.replays.lastCost)
		sc.cfg.Admission.Release(turn)
		*turn = charged
	}
}

// endReplayTurnLocked returns the ticket, and frees the state of the replays after the last one.
func (sc *scheduler) endReplayTurnLocked() {
	q := sc.retained.replays
	if q == nil {
		return
	}
	if sc.cfg.Admission.Release(&q.ticket); len(q.of) == 0 && !q.awaitsTicket {
		sc.retained.replays = nil
	}
}
