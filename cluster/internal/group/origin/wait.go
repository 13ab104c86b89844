package origin

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// Who waits for a pump. A SUBACK waits until the gated commands that its session
// caused are confirmed, and a CONNACK until the will of an earlier connection is.

// Wait returns when every gated command up to seq is confirmed. A SUBACK waits
// for this, and for the routes of its own shard.
func (p *Pump) Wait(ctx context.Context, seq uint64) error {
	if p.machine.OriginLow() > seq {
		return nil
	}
	err := p.awaitRead(ctx, seq)
	for err == nil {
		last, ok := p.lastGated(seq)
		if !ok {
			break
		}
		err = p.awaitConfirmed(ctx, last)
	}
	return err
}

// WaitOne returns when the entry with this sequence is confirmed, or dropped.
func (p *Pump) WaitOne(ctx context.Context, seq uint64) error {
	if p.machine.OriginLow() > seq {
		return nil
	}
	if err := p.awaitRead(ctx, seq); err != nil {
		return err
	}
	return p.awaitConfirmed(ctx, seq)
}

// lastGated returns the last unconfirmed gated command up to seq.
func (p *Pump) lastGated(seq uint64) (uint64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n, _ := slices.BinarySearch(p.gated, seq+1); n > 0 {
		return p.gated[n-1], true
	}
	return 0, false
}

// awaitRead returns when the pump has read the machine's entries up to seq.
func (p *Pump) awaitRead(ctx context.Context, seq uint64) error {
	if p.hasEnded() {
		return local.ErrNoLeader
	}
	p.mu.Lock()
	if seq <= p.read {
		p.mu.Unlock()
		return nil
	}
	w := waiter{seq: seq, done: make(chan struct{})}
	p.waiters = slices.Insert(p.waiters, p.waitersBelowLocked(seq+1), w)
	p.mu.Unlock()
	p.Wake()
	err := p.await(ctx, w.done)
	if err != nil {
		p.forget(w)
	}
	return err
}

// waitersBelowLocked returns the number of waiters with a lower sequence than seq.
func (p *Pump) waitersBelowLocked(seq uint64) int {
	n, _ := slices.BinarySearchFunc(p.waiters, seq, func(w waiter, seq uint64) int { return cmp.Compare(w.seq, seq) })
	return n
}

func (p *Pump) forget(w waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	from := p.waitersBelowLocked(w.seq)
	if i := slices.Index(p.waiters[from:], w); i >= 0 {
		p.waiters = slices.Delete(p.waiters, from+i, from+i+1)
	}
}

// awaitConfirmed waits for an entry that the pump has read.
func (p *Pump) awaitConfirmed(ctx context.Context, seq uint64) error {
	p.mu.Lock()
	i, ok := p.findLocked(seq)
	if !ok || p.items[i].state >= stateConfirmed {
		p.mu.Unlock()
		return nil
	}
	done := p.items[i].confirmation()
	p.mu.Unlock()
	return p.await(ctx, done)
}

// await fails when the leadership ends, so that the caller asks the next leader.
func (p *Pump) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-p.ended:
		return local.ErrNoLeader
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p *Pump) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// confirmation returns the channel that release closes.
func (it *item) confirmation() <-chan struct{} {
	if it.done == nil {
		it.done = make(chan struct{})
	}
	return it.done
}

// release ends the waits for an entry.
func (it *item) release() {
	if it.done != nil {
		close(it.done)
		it.done = nil
	}
}
