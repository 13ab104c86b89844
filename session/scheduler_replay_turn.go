package session

import "github.com/flotilla-mqtt/flotilla/internal/admission"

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
	rs := &sc.retained
	if !rs.turn.Empty() {
		return true
	}
	if rs.turn, ok = sc.cfg.Admission.TryAcquire(admission.Subscribe, 1); !ok {
		rs.awaitsTurn = true
		sc.life.startLocked()
		go sc.awaitReplayTurn(len(rs.replays.of))
	}
	return ok
}

// awaitReplayTurn has no timeout, because overload must not close a connection.
func (sc *scheduler) awaitReplayTurn(replays int) {
	defer sc.life.exited()
	defer sc.guard("pump")
	turn, _ := sc.cfg.Admission.Acquire(sc.life.ctx, admission.Subscribe, sc.params.ident.Tenant, min(replays, replayFirst))
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.retained.turn, sc.retained.awaitsTurn = turn, false
	if sc.wantPumpLocked(); !sc.pumping {
		sc.cfg.Admission.Release(&sc.retained.turn)
	}
}

// chargeReplaysLocked corrects the cost of the turn, which is known only after the read.
func (sc *scheduler) chargeReplaysLocked(group []*replay) {
	if turn := &sc.retained.turn; !turn.Empty() {
		charged := sc.cfg.Admission.Split(turn, replayCost(group))
		sc.cfg.Admission.Release(turn)
		*turn = charged
	}
}
