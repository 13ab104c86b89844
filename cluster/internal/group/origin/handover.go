package origin

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// RelayNode is a Node that reports the two steps of a message with the flag command.HandOver separately.
type RelayNode interface {
	// HandOver calls stored when the shard of the topic has the message, and routed when that shard has routed it.
	// The calls may come in either order. After an error, routed may be missing.
	HandOver(ctx context.Context, o *state.Originated, key command.OriginKey, inc uint64, stored func(session.Outcome), routed func())
}

func (p *Pump) route(ctx context.Context, o *state.Originated, key command.OriginKey, inc uint64, answer func(error)) {
	done := func(out session.Outcome) { answer(out.Err) }
	n, ok := p.node.(RelayNode)
	if !ok || o.Flags&command.HandOver == 0 {
		p.node.RouteOrigin(ctx, o, key, inc, done)
		return
	}
	p.setRelaying(key.Seq, true)
	n.HandOver(ctx, o, key, inc, done, func() { p.setRelaying(key.Seq, false) })
}

// HandedOver reports whether the shard of its topic has an entry, and has yet to route it.
func (p *Pump) HandedOver(seq uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.findLocked(seq)
	return ok && p.items[i].state == stateHandedOver
}

// setRelaying records whether the shard of the topic has yet to route an entry.
func (p *Pump) setRelaying(seq uint64, relaying bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.findLocked(seq)
	if !ok {
		return
	}
	if p.items[i].relaying = relaying; !relaying && p.items[i].state == stateHandedOver {
		p.confirmLocked(i)
		p.Wake()
	}
}

// advanceLocked moves open past the entries that need not be sent again. Those that are handed over occupy neither
// the window nor the span, because they wait for a pump that may in turn wait for this one.
func (p *Pump) advanceLocked() {
	for p.open < len(p.items) && p.items[p.open].state >= stateHandedOver {
		p.open++
	}
}
