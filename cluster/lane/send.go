package lane

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// What leaves a lane, and when. The goroutine of the lane picks the next batch,
// gives it a sequence number and its final bytes, and hands it to the Sender.

// RunUntil is Run with another error for the callers that still wait when ctx ends.
func (l *Lane) RunUntil(ctx context.Context, why error) {
	sweep := time.NewTicker(sweepEvery)
	defer sweep.Stop()
	ackTimer := time.NewTimer(time.Hour)
	defer ackTimer.Stop()
	for {
		wait := l.sendReady()
		if wait > 0 {
			ackTimer.Reset(wait)
		}
		select {
		case <-ctx.Done():
			l.Fail(why)
			return
		case <-l.wake:
		case <-l.changed:
			l.resume()
		case <-ackTimer.C:
		case <-sweep.C:
			l.expire(time.Now())
			l.resendLost(time.Now())
			l.dropBuffer()
		}
	}
}

// sendReady sends every batch that may leave now. It returns how long the
// waiting acknowledgements may still wait for more, or 0 if none wait.
func (l *Lane) sendReady() time.Duration {
	for {
		l.Mu.Lock()
		b, gen, wait := l.nextLocked(time.Now())
		l.Mu.Unlock()
		if b == nil {
			return wait
		}
		l.sender.SendBatch(l.Shard, b.sealed, func(res command.BatchResult, index uint64, err error) {
			l.returned(b, gen, res, index, err)
		})
	}
}

// nextLocked picks the batch to send now. Batches that must be sent again come first,
// in order, then the full ones. The open batch follows if few others are under way.
func (l *Lane) nextLocked(now time.Time) (*Batch, uint64, time.Duration) {
	if l.Recovering || l.inc == 0 {
		return nil, 0, 0
	}
	if l.unsent > 0 {
		b := l.sent[len(l.sent)-l.unsent]
		if local.Planted("resend-unordered") {
			b = l.sent[l.unsent-1]
		}
		l.unsent--
		b.sentAt = now
		return b, l.gen, 0
	}
	if len(l.sent) >= window {
		return nil, 0, 0
	}
	var b *Batch
	switch {
	case len(l.full) > 0:
		b = l.full[0]
		l.full = l.full[1:]
	case len(l.sent) >= eagerBatches:
		return nil, 0, 0
	case len(l.Open.dones) > 0 || l.urgentAck:
		b = l.takeOpenLocked()
	case len(l.Open.acks) > 0:
		if wait := l.ackDue.Sub(now); wait > 0 && l.ackCount < ackMax {
			return nil, 0, wait
		}
		b = l.takeOpenLocked()
	default:
		return nil, 0, 0
	}
	l.sealLocked(b)
	b.sentAt = now
	return b, l.gen, 0
}

func (l *Lane) takeOpenLocked() *Batch {
	b := l.Open
	l.Open = &Batch{dones: make([]DoneFn, 0, len(b.dones))}
	l.ackDue, l.ackCount, l.urgentAck = time.Time{}, 0, false
	return b
}

// dropBuffer gives back a buffer that holds nothing, so a quiet lane keeps none.
func (l *Lane) dropBuffer() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if len(l.Open.Body) == 0 {
		l.Open.Body = nil
	}
}

// sealLocked gives the batch its sequence number and its final bytes.
func (l *Lane) sealLocked(b *Batch) {
	b.seq = l.nextSeq
	l.nextSeq++
	if b.born.IsZero() {
		b.born = time.Now()
	}
	h := command.BatchHeader{Node: l.node, Incarnation: l.inc, Seq: b.seq, AckedSeq: l.ackedSeq}
	b.sealed = l.seal(h, b)
	if l.Open.Body == nil && cap(b.Body) <= keptBytes {
		l.Open.Body = b.Body[:0]
	}
	b.Body = nil
	l.sent = append(l.sent, b)
	l.met.batchMessages.Observe(float64(len(b.dones)))
}
