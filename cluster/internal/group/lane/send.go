package lane

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// This file decides which batch to send, and when. The lane's goroutine picks the next batch, assigns its
// sequence number, encodes it and passes it to the Sender.

// RunUntil is like Run, but fails the pending commands with why.
func (l *Lane) RunUntil(ctx context.Context, why error) {
	sweep := time.NewTimer(tick.Until(sweepEvery))
	defer sweep.Stop()
	due := time.NewTimer(time.Hour)
	defer due.Stop()
	for !l.forked() {
		if wait := l.sendReady(); wait > 0 {
			due.Reset(wait)
		} else {
			due.Stop()
		}
		select {
		case <-ctx.Done():
			l.Fail(why)
			return
		case <-l.wake:
		case <-l.changed:
			l.resume()
		case <-due.C:
		case <-sweep.C:
			sweep.Reset(tick.Until(sweepEvery))
			l.expire(time.Now())
			l.resendLost(time.Now())
			l.dropBuffer()
		}
	}
}

// sendReady sends every batch that is due. It returns the time until the open batch is due, or 0 if that
// batch is empty or waits for a reply.
func (l *Lane) sendReady() time.Duration {
	for {
		l.Mu.Lock()
		b, gen, wait := l.nextLocked(time.Now())
		l.Mu.Unlock()
		if b == nil {
			return wait
		}
		done := func(res command.BatchResult, index uint64, err error) { l.onReply(b, gen, res, index, err) }
		if s, ok := l.sender.(lingerSender); ok {
			s.SendLingering(l.Shard, b.sealed, b.leaderLinger, done)
		} else {
			l.sender.SendBatch(l.Shard, b.sealed, done)
		}
	}
}

// nextLocked picks the batch to send now. Batches that must be sent again come first,
// in order, then the full ones. The open batch follows when it is due.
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
	if len(l.sent) >= window+int(l.growth)/BatchBytes {
		return nil, 0, 0
	}
	var b *Batch
	if len(l.full) > 0 {
		b = l.full[0]
		l.full = l.full[1:]
	} else if wait, timed := l.openWaitLocked(now); timed && wait == 0 {
		b = l.takeOpenLocked(now)
	} else {
		return nil, 0, wait
	}
	l.sealLocked(b)
	b.sentAt, l.pace.sentAt = now, now
	return b, l.gen, 0
}

// openWaitLocked returns the time until the open batch is due. It returns false if the batch is empty or
// waits for a reply.
func (l *Lane) openWaitLocked(now time.Time) (wait time.Duration, timed bool) {
	commands := len(l.Open.dones) + len(l.Open.acks)
	if commands == 0 || l.congested && len(l.sent) > 0 {
		return 0, false
	}
	if len(l.sent) >= eagerBatches {
		for _, b := range l.sent {
			commands += b.count
		}
		if wait, timed = l.pace.pauseLeft(now, commands, l.bytes); !timed {
			return 0, false
		}
	}
	if l.urgentAck || l.ackCount >= ackMax {
		return wait, true
	}
	due := l.Open.due
	if len(l.Open.dones) == 0 || len(l.Open.acks) > 0 && l.ackDue.Before(due) {
		due = l.ackDue
	}
	return max(wait, due.Sub(now)), true
}

func (l *Lane) takeOpenLocked(now time.Time) *Batch {
	b := l.Open
	if l.urgentAck || l.ackCount >= ackMax || l.congested { // a congested lane sends nothing else until the reply
		b.leaderLinger = 0
	} else if len(b.acks) > 0 {
		b.leaderLinger = min(b.leaderLinger, max(0, l.ackDue.Sub(now)))
	}
	l.Open = &Batch{dones: make([]DoneFn, 0, len(b.dones))}
	l.ackDue, l.ackCount, l.urgentAck = time.Time{}, 0, false
	return b
}

// dropBuffer releases an empty buffer, so that an idle lane uses no memory.
func (l *Lane) dropBuffer() {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if len(l.Open.Body) == 0 {
		l.Open.Body = nil
	}
}

// sealLocked gives the batch its sequence number and its final bytes.
func (l *Lane) sealLocked(b *Batch) {
	b.seq, b.count = l.nextSeq, len(b.dones)+len(b.acks)
	l.nextSeq++
	if b.createdAt.IsZero() {
		b.createdAt = time.Now()
	}
	h := command.BatchHeader{Node: l.node, Incarnation: l.inc, Seq: b.seq, AckedSeq: l.ackedSeq, Generation: l.generation}
	b.sealed = l.seal(h, b)
	if l.Open.Body == nil && cap(b.Body) <= maxReusedBuffer {
		l.Open.Body = b.Body[:0]
	}
	b.Body = nil
	l.sent = append(l.sent, b)
	l.met.batchMessages.Observe(float64(len(b.dones)))
}
