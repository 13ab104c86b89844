package lane

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// When a shard splits, each half inherits the shard's record of this lane. So the lane forks: every heir
// continues with the same batches under the same sequence numbers. A half recognizes a batch that was applied
// before the split, and applies any other batch once (I1, I2, I4).

// Destination identifies a shard in one generation.
type Destination struct {
	Shard      uint32
	Generation uint32
	Slots      command.SlotRange
}

// Bind sets the generation and the slots of the lane's shard. It must be called before the lane is used.
func (l *Lane) Bind(generation uint32, slots command.SlotRange) {
	l.generation, l.slots = generation, slots
}

// Answerer returns the shard that produced a result of this lane, and the slots in which the command was
// applied. After a fork they can differ from the lane's own.
func (l *Lane) Answerer(res *command.Result) command.Answerer {
	if res.By != nil {
		return *res.By
	}
	return command.Answerer{Shard: l.Shard, Slots: l.slots}
}

// Fork replaces the lane with one lane for each destination. The first destination must be the lane's own
// shard. The caller runs the new lanes; Run of this one returns. The lane stays usable, and passes later
// commands to all its heirs. Each caller is answered once, when all heirs have answered.
func (l *Lane) Fork(to ...Destination) []*Lane {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	heirs := make([]*Lane, len(to))
	for i, d := range to {
		h := New(d.Shard, l.node, l.sender, l.seal, l.giveUpAfter, l.met)
		h.Bind(d.Generation, d.Slots)
		h.Stale, h.inc, h.nextSeq, h.ackedSeq, h.pace = l.Stale, l.inc, l.nextSeq, l.ackedSeq, l.pace
		h.Capacity, h.Distance, h.Overdue = l.Capacity, l.Distance, l.Overdue
		heirs[i] = h
	}
	takers := heirs
	if local.Planted("fork-parent-only") {
		for _, h := range heirs[1:] {
			h.nextSeq = l.ackedSeq + 1
		}
		takers = heirs[:1]
	}
	for _, b := range l.batchesLocked() {
		for i, c := range b.copies(takers) {
			takers[i].inherit(c, b == l.Open)
		}
		b.applied = true // a reply to this lane must not answer the callers
	}
	for _, h := range takers {
		h.ackDue, h.ackCount, h.urgentAck = l.ackDue, l.ackCount, l.urgentAck
	}
	l.heirs = heirs
	l.Open, l.full, l.sent, l.unsent, l.bytes = new(Batch), nil, nil, 0, 0
	l.gen++
	l.freeSpaceLocked()
	l.kick()
	return heirs
}

// inherit appends a batch to a lane that does not run yet.
func (l *Lane) inherit(b *Batch, open bool) {
	l.bytes += b.size
	switch {
	case open:
		l.Open = b
	case b.sealed == nil:
		l.full = append(l.full, b)
	default:
		if local.Planted("fork-renumbers-batches") {
			b.seq = l.nextSeq
			l.nextSeq++
		}
		b.sealed = command.Readdress(b.sealed, b.seq, l.generation)
		l.sent = append(l.sent, b)
		l.unsent++
	}
}

// copies returns a copy of the batch for each heir. Their callbacks join in those of the batch.
func (b *Batch) copies(heirs []*Lane) []*Batch {
	out := make([]*Batch, len(heirs))
	for i := range out {
		c := *b
		c.Body, c.kept, c.dones = slices.Clone(b.Body), slices.Clone(b.kept), make([]DoneFn, len(b.dones))
		c.lateDones, c.acks, c.ackOrder = map[int]DoneFn{}, map[command.SessionRef]*pendingAck{}, nil
		out[i] = &c
	}
	for at, done := range b.dones {
		j := newJoin(heirs, done, b.lateDones[at])
		for i, c := range out {
			var late DoneFn
			if c.dones[at], late = j.callbacks(i); late != nil {
				c.lateDones[at] = late
			}
		}
	}
	copied := make(map[*pendingAck][]*pendingAck, len(b.acks))
	for ref, a := range b.acks {
		copied[a] = a.copies(len(heirs))
		for i, c := range out {
			c.acks[ref] = copied[a][i]
		}
	}
	for _, a := range b.ackOrder {
		for i, c := range out {
			c.ackOrder = append(c.ackOrder, copied[a][i])
		}
	}
	return out
}

// copies returns n copies of the acknowledgements. Their callbacks join in those of the original.
func (a *pendingAck) copies(n int) []*pendingAck {
	joined := make([]func(error), len(a.dones))
	for k, done := range a.dones {
		joined[k] = joinAcks(n, done)
	}
	out := make([]*pendingAck, n)
	for i := range out {
		out[i] = &pendingAck{
			sentTo: a.sentTo, done: slices.Clone(a.done), received: slices.Clone(a.received), dones: slices.Clone(joined),
			commands: slices.Clone(a.commands),
			progress: a.progress,
		}
	}
	return out
}

// passed is a command that a forked lane passes to its heirs.
type passed struct {
	inc        uint64
	bytes      []byte
	kept       bool
	done, late DoneFn
}

// passUnlock replaces appendUnlock in a forked lane. The caller has noted in the open batch whether the command
// is kept and whether it has a late callback.
func (l *Lane) passUnlock(encode func(dst []byte) []byte, done DoneFn) {
	p := passed{inc: l.inc, bytes: encode(nil), kept: len(l.Open.kept) > 0, done: done, late: l.Open.lateDones[0]}
	l.Open.kept, l.Open.lateDones = nil, nil
	heirs := l.heirs
	l.Mu.Unlock()
	j := newJoin(heirs, p.done, p.late)
	for i, h := range heirs {
		p.done, p.late = j.callbacks(i)
		h.take(p)
	}
}

// take adds a command from the lane's ancestor, even if the lane is full.
func (l *Lane) take(p passed) {
	l.Mu.Lock()
	if l.inc != p.inc {
		l.Mu.Unlock()
		if p.done != nil {
			p.done(command.Result{}, 0, local.ErrLaneReset)
		}
		return
	}
	if p.kept {
		l.Open.kept = append(l.Open.kept, len(l.Open.dones))
	}
	l.Open.noteLate(p.late)
	l.appendUnlock(func(dst []byte) []byte { return append(dst, p.bytes...) }, p.done)
}

// passAck passes acknowledgements to the heirs of a forked lane.
func passAck(heirs []*Lane, ref command.SessionRef, ack session.Ack, delay time.Duration, cb func(error)) {
	if cb != nil {
		cb = joinAcks(len(heirs), cb)
	}
	for _, h := range heirs {
		h.AckMember(ref, ack, 0, delay, cb)
	}
}

// awaitHeirsLocked waits until every heir has capacity, so that a fork does not lift the backpressure. It
// releases the lock while it waits.
func (l *Lane) awaitHeirsLocked(ctx context.Context) error {
	heirs := l.heirs
	if heirs == nil {
		return nil
	}
	l.Mu.Unlock()
	defer l.Mu.Lock()
	for _, h := range heirs {
		if err := h.Room(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lane) forked() bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.heirs != nil
}
