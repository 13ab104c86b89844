package origin

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// What a pump learns of the entries that it sent: the answer of a target, and,
// for gated commands, that the routes of the target have reached every gateway.

// answered takes the outcome of one entry. An error means that its lane was reset.
func (p *Pump) answered(seq uint64, err error) {
	p.mu.Lock()
	full := p.fullLocked()
	p.answeredLocked(seq, err)
	// Most answers give the pump nothing to do: it reports by a timer.
	wake := full && !p.fullLocked() || len(p.confirmed) == 1 || len(p.confirmed) == reportMax || p.failed && p.underWay == 0
	wake = wake || p.urgent && p.reports < maxReports
	p.mu.Unlock()
	if wake {
		p.Wake()
	}
}

func (p *Pump) fullLocked() bool {
	return p.underWay >= window || p.bytes >= min(windowBytes, p.Memory.OriginWindow()) || len(p.items)-p.open >= maxSpan
}

func (p *Pump) answeredLocked(seq uint64, err error) {
	i, ok := p.findLocked(seq)
	if !ok || p.items[i].state != stateSent {
		return
	}
	it := &p.items[i]
	p.uncountLocked(it)
	if err != nil {
		p.failures++
		if it.state = stateFailed; !p.failed {
			p.failed, p.retryAt = true, time.Now().Add(lane.Retry)
		}
		return
	}
	if it.relaying {
		it.state = stateHandedOver
		p.advanceLocked()
		return
	}
	p.confirmLocked(i)
}

// confirmLocked confirms an entry that all its targets have. The relayed messages of a topic can have different
// targets, but are confirmed in order. Otherwise a resend could give a new subscriber only an older value (I14).
func (p *Pump) confirmLocked(i int) {
	if r := p.items[i].retained; r != nil {
		if k, ok := p.findLocked(r.previous); ok && p.items[k].state < stateConfirmed {
			p.items[i].state = stateFollowing
			return
		}
	}
	for ok := true; ok; i, ok = p.followerLocked(i) {
		p.confirmOneLocked(i)
	}
}

// followerLocked finds the next relayed message of an entry's topic, if it waits only for that entry.
func (p *Pump) followerLocked(i int) (int, bool) {
	r := p.items[i].retained
	if r == nil {
		return 0, false
	}
	k, ok := p.findLocked(r.next)
	return k, ok && p.items[k].state == stateFollowing
}

func (p *Pump) confirmOneLocked(i int) {
	seq := p.items[i].seq
	p.queueReportLocked(&p.items[i])
	p.items[i].release()
	p.urgent = p.urgent || p.items[i].retained != nil
	if !p.needsReportLocked(&p.items[i]) {
		p.notifyLocked(seq)
	}
	p.advanceLocked()
	if len(p.gated) > 0 {
		if i, ok := slices.BinarySearch(p.gated, seq); ok {
			p.gated = slices.Delete(p.gated, i, i+1)
		}
	}
}

// gate confirms a command once the routes of its target have reached every
// gateway. One goroutine for each target asks on behalf of all commands that wait.
func (p *Pump) gate(ctx context.Context, target uint32, seq, index uint64) {
	p.mu.Lock()
	g := p.gates[target]
	if g != nil {
		g.index, g.seqs = max(g.index, index), append(g.seqs, seq)
		p.mu.Unlock()
		return
	}
	p.gates[target] = &gate{index: index, seqs: []uint64{seq}}
	p.mu.Unlock()
	p.node.Go(func() {
		for p.passGate(ctx, target) {
		}
	})
}

// passGate waits until the routes are known that the waiting commands need, and
// confirms these commands. It returns false when no command waits any more.
func (p *Pump) passGate(ctx context.Context, target uint32) bool {
	p.mu.Lock()
	g := p.gates[target]
	if len(g.seqs) == 0 {
		delete(p.gates, target)
		p.mu.Unlock()
		return false
	}
	index, seqs := g.index, g.seqs
	g.seqs = nil
	p.mu.Unlock()
	for p.node.Effective(ctx, target, index, 0) != nil {
		if local.Sleep(ctx, lane.Retry) != nil {
			return false // the next leader sends them again
		}
	}
	for _, seq := range seqs {
		p.answered(seq, nil)
	}
	return true
}

// noteRead notes that the machine's list was read up to a sequence. An entry that failed and was missing
// from the list is done: it has expired, or an earlier leader had told the machine that it was confirmed.
func (p *Pump) noteRead(seq uint64) {
	p.mu.Lock()
	for i := p.open; !p.failed && p.failures > 0 && i < len(p.items) && p.items[i].seq <= seq; i++ {
		if p.items[i].state == stateFailed {
			p.failures--
			p.confirmLocked(i)
		}
	}
	p.read = max(p.read, seq)
	for len(p.waiters) > 0 && p.waiters[0].seq <= p.read {
		close(p.waiters[0].done)
		p.waiters = p.waiters[1:]
	}
	p.mu.Unlock()
}
