package origin

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// routedPoll limits one call of WaitRouted. The next call notices an entry that expired before it was sent, or
// reaches a new leader.
const routedPoll = 250 * time.Millisecond

// history is a Source that can tell an entry that is done from one that it has never had. A deposed leader
// lacks the entries of its successor.
type history interface {
	LastOrigin() uint64
	ForgottenOrigins(seqs []uint64) []bool
}

// WaitRouted reports for each of the messages whether its publisher may be acknowledged. It returns as soon as
// that is true for one of them, so that an unavailable target delays only its own messages, or after
// routedPoll.
func (p *Pump) WaitRouted(ctx context.Context, seqs []uint64) []bool {
	wake := make(chan struct{}, 1)
	p.watch(seqs, wake)
	defer p.unwatch(seqs, wake)
	if routed := p.routed(seqs); slices.Contains(routed, true) {
		return routed
	}
	poll := time.NewTimer(routedPoll)
	defer poll.Stop()
	select {
	case <-wake:
	case <-poll.C:
	case <-ctx.Done():
	}
	return p.routed(seqs)
}

func (p *Pump) routed(seqs []uint64) []bool {
	var routed []bool
	if h, ok := p.machine.(history); ok {
		routed = h.ForgottenOrigins(seqs)
	} else {
		routed = make([]bool, len(seqs))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for k, seq := range seqs {
		if i, ok := p.findLocked(seq); ok && p.items[i].state >= stateConfirmed && !p.needsReportLocked(&p.items[i]) {
			routed[k] = true
		}
	}
	return routed
}

// retainedItem is what decides when a retained or relayed publish may be acknowledged.
type retainedItem struct {
	noDuplicate    bool
	topic          command.SessionKey
	previous, next uint64 // the adjacent relayed messages of the topic, or 0
}

// needsReportLocked reports whether the acknowledgement of a confirmed entry must wait until the shard has
// forgotten it. Until then the next leader may send it to a later subscriber, which has already read the
// retained value. That is acceptable only as a QoS 1 duplicate of the topic's latest value (I3, I4).
func (p *Pump) needsReportLocked(it *item) bool {
	if it.retained == nil {
		return false
	}
	i, ok := p.findLocked(it.retained.previous)
	return it.retained.noDuplicate || ok && p.items[i].state != stateForgotten
}

func (p *Pump) trackRetainedLocked(o *state.Originated) *retainedItem {
	if o.Flags&command.HandOver != 0 && !o.Will {
		return &retainedItem{} // an early report lets the next message take the direct path
	}
	if o.Flags&command.Delayed != 0 && !o.Message.Retain {
		return &retainedItem{} // an early report lets the shard release the next due messages
	}
	relayed := o.Flags&command.Relay != 0
	if !relayed && (!o.Message.Retain || o.Will) {
		return nil
	}
	r := &retainedItem{noDuplicate: o.Message.QoS != 1}
	if relayed {
		if p.lastRelay == nil {
			p.lastRelay = map[command.SessionKey]uint64{}
		}
		r.topic, r.previous = o.Key, p.lastRelay[o.Key]
		p.lastRelay[o.Key] = o.Seq
		if i, ok := p.findLocked(r.previous); ok {
			p.items[i].retained.next = o.Seq
		}
	}
	return r
}

func (p *Pump) untrackRetainedLocked(it *item) {
	r := it.retained
	if r == nil {
		return
	}
	if r.next == 0 {
		delete(p.lastRelay, r.topic)
	} else if i, ok := p.findLocked(r.next); ok && p.items[i].state >= stateConfirmed {
		p.notifyLocked(r.next)
	}
}

// watch registers wake for the entries. It replaces an earlier call's channel, which then relies on its poll.
func (p *Pump) watch(seqs []uint64, wake chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watchers == nil {
		p.watchers = map[uint64]chan struct{}{}
	}
	for _, seq := range seqs {
		p.watchers[seq] = wake
	}
}

func (p *Pump) unwatch(seqs []uint64, wake chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, seq := range seqs {
		if p.watchers[seq] == wake {
			delete(p.watchers, seq)
		}
	}
}

// notifyLocked wakes the call of WaitRouted that watches an entry. It never blocks.
func (p *Pump) notifyLocked(seq uint64) {
	select {
	case p.watchers[seq] <- struct{}{}:
	default: // no call watches the entry, or a wake-up is already pending
	}
}
