package origin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// How a pump sends an entry: a message goes to all subscribers of its topic, and a command to its shard.

// lateRouter is a Node that may route a message under a lease that was valid when the message was read.
type lateRouter interface {
	Serves() bool
	MayRouteSince(read time.Time) bool
}

// mayRoute reports whether the first of the entries that were just read may leave. A node whose renewals take
// longer than its routing lease lasts never holds a valid one, but each renewal covers what waited before it.
func (p *Pump) mayRoute(page []state.Originated) bool {
	if page[0].Command != nil || p.node.MayRoute() {
		return true
	}
	late, ok := p.node.(lateRouter)
	if !ok || !late.Serves() { // for example during a restore, whose routes are not complete yet
		p.heldUpTo = 0
		return false
	}
	if page[0].Seq > p.heldUpTo {
		p.heldUpTo, p.heldAt = page[len(page)-1].Seq, time.Now()
	}
	return late.MayRouteSince(p.heldAt)
}

// send sends one entry, unless it is confirmed already. It returns false if the entry cannot be sent now.
func (p *Pump) send(ctx context.Context, o *state.Originated) bool {
	// Both halves of a split shard send an inherited entry under its old key, so targets apply it once.
	key := command.OriginKey{Shard: cmp.Or(o.Shard, p.shard), Seq: o.Seq, Low: p.low(o.Seq)}
	o.Shard = p.shard
	size := len(o.Encoded)
	if o.Command != nil {
		p.scratch = o.Command(p.scratch[:0], key)
		size = len(p.scratch)
	}
	if !p.start(o, size) {
		return true
	}
	inc := p.inc
	if o.Command == nil {
		o.Resent, p.tried = o.AtMostOnce && (o.Seq <= p.tried || key.Shard != p.shard), max(p.tried, o.Seq)
		p.inOrder(ctx, o.Key, o.Seq, o.Message.Body.Size != 0, func(answer func(error)) {
			p.route(ctx, o, key, inc, answer)
		})
		return true
	}
	target, seq, cmd := command.SessionKey{Tenant: o.Tenant, ClientID: o.TargetKey}, o.Seq, p.scratch
	if o.Body.Size == 0 && p.queues.isClear(target) { // the usual case, without the allocations of inOrder
		return p.sendCommand(ctx, o, inc, cmd, func(err error) { p.answered(seq, err) }) == nil
	}
	var err error
	send := func(answer func(error)) { err = p.sendCommand(ctx, o, inc, cmd, answer) }
	if !p.inOrder(ctx, target, seq, o.Body.Size != 0, send) {
		p.scratch = nil // the command is sent later, and keeps these bytes
		return true
	}
	return err == nil
}

// sendCommand sends a command to its shard. If the payload of its message
// travels in parts, the payload goes first. A gated command has no payload, and the gate confirms it.
func (p *Pump) sendCommand(ctx context.Context, o *state.Originated, inc uint64, cmd []byte, answer func(error)) error {
	seq, gated := o.Seq, o.Gated
	target := p.targetOf(o)
	if o.Body.Size != 0 {
		upload, err := target.carry(ctx, p.shard, o.Body)
		if err != nil {
			answer(err)
			return err
		}
		cmd = state.NameUpload(cmd, upload)
	}
	err := target.send(inc, cmd, o.Frees, func(res command.Result, index uint64, err error) {
		switch {
		case err == nil && res.Code == command.BodyGone:
			answer(ErrPayloadGone)
		case err != nil:
			answer(err)
		case res.Code == command.NotOwner:
			answer(errNotOwner)
		case gated:
			p.gate(ctx, target.answerer(&res), seq, index)
		default:
			answer(nil)
		}
	})
	if err != nil {
		answer(err)
	}
	return err
}

// low is the lowest sequence that some target has not confirmed. Targets may forget everything below it.
func (p *Pump) low(next uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open < len(p.items) {
		return min(next, p.items[p.open].seq)
	}
	return next
}

// start notes that an entry is under way. It returns false if the entry must not be sent again.
func (p *Pump) start(o *state.Originated, size int) bool {
	seq := o.Seq
	p.mu.Lock()
	defer p.mu.Unlock()
	i, known := p.findLocked(seq)
	switch {
	case !known && seq <= p.high:
		return false // done between the read of the page and now
	case !known:
		p.high = seq
		p.items = append(p.items, item{seq: seq, bytes: size, state: stateSent, retained: p.trackRetainedLocked(o)})
		if o.Gated {
			p.gated = append(p.gated, seq)
		}
	case p.items[i].state == stateFailed:
		p.failures--
		p.items[i].state, p.items[i].bytes = stateSent, size
		if k, ok := p.followerLocked(i); ok { // a new subscriber needs the later values too
			p.failures++
			p.items[k].state = stateFailed
		}
	default:
		return false
	}
	p.items[i].sentAt = time.Now()
	p.underWay++
	p.bytes += size
	return true
}

// ErrPayloadGone means that no replica has the payload of a message any more.
var ErrPayloadGone = errors.New("the payload is no longer available")
