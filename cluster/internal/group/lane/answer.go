package lane

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// This file handles replies. An outcome retires a batch and completes its commands. After a failure the lane
// resends, in order, every batch without an outcome. If no outcome arrives in time, the callers are told that
// it is unknown.

// onReply handles the outcome of one attempt to send a batch. gen is the generation in which it was sent.
func (l *Lane) onReply(b *Batch, gen uint64, res command.BatchResult, index uint64, err error) {
	if err == nil && res.Code == command.StaleIncarnation {
		l.reportStale(gen)
	}
	if err != nil || refused(res.Code) {
		l.recover(gen)
		return
	}
	l.Mu.Lock()
	if b.applied {
		l.Mu.Unlock()
		return // the batch was sent twice, applied once, and both attempts were answered
	}
	b.applied = true
	latency := time.Since(b.sentAt)
	l.pace.replied(latency)
	if gen == l.gen { // otherwise sentAt may be that of a later attempt
		l.delay.Observe(latency, b.count)
		l.growth.replied(l.Distance, latency, b.size, l.bytes, maxLaneGrowth)
	}
	l.retireLocked()
	dones, acks := b.dones, b.ackOrder
	if b.expired { // the callers timed out; some now need to undo their command
		for i, late := range b.lateDones {
			dones[i] = late
		}
	}
	b.dones, b.acks, b.ackOrder, b.lateDones, b.kept = nil, nil, nil, nil, nil
	waiting := l.unsent+len(l.full)+len(l.Open.dones)+len(l.Open.acks) > 0
	l.Mu.Unlock()
	if waiting {
		l.kick()
	}
	if l.Whole {
		for _, done := range dones {
			if done != nil {
				done(command.Result{Code: command.OK}, index, nil)
			}
		}
		return
	}
	finishBatch(acks, dones, res, index)
}

// refused reports whether a shard has rejected a batch without consuming its sequence number.
func refused(code command.ResultCode) bool {
	return code == command.Gap || code == command.StaleIncarnation || code == command.Frozen || code == command.WrongGeneration
}

// reportStale calls Stale, unless the lane was reset after the batch was sent.
func (l *Lane) reportStale(gen uint64) {
	l.Mu.Lock()
	inc := l.inc
	if gen != l.gen {
		inc = 0
	}
	l.Mu.Unlock()
	if inc != 0 && l.Stale != nil {
		l.Stale(inc)
	}
}

// retireLocked drops the applied batches at the front of sent.
func (l *Lane) retireLocked() {
	n := 0
	for n < len(l.sent) && l.sent[n].applied {
		l.bytes -= l.sent[n].size
		l.ackedSeq = l.sent[n].seq
		n++
	}
	if n == 0 {
		return
	}
	l.sent = append(l.sent[:0:0], l.sent[n:]...)
	l.unsent, l.retiredAt = min(l.unsent, len(l.sent)), time.Now()
	l.freeSpaceLocked()
}

// recover schedules a resend of every batch without an outcome. Only the first failure in a generation has an
// effect.
func (l *Lane) recover(gen uint64) {
	l.Mu.Lock()
	if gen != l.gen || l.inc == 0 {
		l.Mu.Unlock()
		return
	}
	l.gen++
	l.unsent = len(l.sent)
	l.Recovering, l.growth = true, 0
	l.Mu.Unlock()
	l.met.resends.WithLabelValues(ShardLabel(l.Shard)).Inc()
	time.AfterFunc(Retry, l.LeaderChanged)
}

// Resend immediately resends every batch without an outcome. Call it when the shard has a new leader: the old
// one may be frozen or unreachable, in which case neither a reply nor a failure arrives.
func (l *Lane) Resend() {
	l.Mu.Lock()
	inFlight := len(l.sent) > l.unsent
	l.gen++
	l.unsent = len(l.sent)
	l.Mu.Unlock()
	if inFlight {
		l.met.resends.WithLabelValues(ShardLabel(l.Shard)).Inc()
	}
	l.LeaderChanged()
}

func (l *Lane) resume() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Recovering = false
}

// expire tells the callers that have timed out that the outcome is unknown. Their commands stay in the lane.
// If a command were dropped while later ones from the same publisher stayed, the message that the publisher
// resends would arrive after the later ones (I4). Nobody times out while batches complete.
func (l *Lane) expire(now time.Time) {
	l.Mu.Lock()
	if now.Sub(l.retiredAt) <= l.giveUpAfter {
		l.Mu.Unlock()
		return
	}
	if len(l.Open.dones) > 0 && now.Sub(l.Open.createdAt) > l.giveUpAfter {
		l.closeOpenLocked() // later commands get their own timeout
	}
	var late []DoneFn
	for _, list := range [][]*Batch{l.sent, l.full} {
		for _, b := range list {
			if !b.applied && !b.expired && now.Sub(b.createdAt) > l.giveUpAfter {
				b.expired = true
				late = append(late, b.takeDones(false)...)
			}
		}
	}
	l.Mu.Unlock()
	for _, done := range late {
		done(command.Result{}, 0, local.ErrNoLeader)
	}
}

// resendLost resends when the reply to the oldest batch is overdue and no batch has completed for as long. A broken link
// fails the calls in flight, but a reply can also be lost silently, and the callers of kept commands would then
// wait forever.
func (l *Lane) resendLost(now time.Time) {
	l.Mu.Lock()
	gen, overdue := l.gen, l.giveUpAfter/2
	if l.Overdue != nil {
		overdue = l.Overdue()
	}
	lost := !l.Recovering && len(l.sent) > l.unsent && !l.sent[0].applied &&
		min(now.Sub(l.sent[0].sentAt), now.Sub(l.retiredAt)) > overdue
	l.Mu.Unlock()
	if lost {
		l.recover(gen)
	}
}
