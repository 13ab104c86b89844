package origin

import (
	"context"
	"errors"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// How a pump copes with a split of its own shard, or of a target.

var errNotOwner = errors.New("no shard that received the command holds its key")

// LaneNode is a Node whose shards may split. A shard number can be outdated by the time it is used. A lane
// cannot, because it passes its commands to both halves.
type LaneNode interface {
	// LaneOf returns the lane to the shard of a session, shared subscription or topic.
	LaneOf(tenant, key string) *lane.Lane
	// CarryThrough is CarryOrigin for the shard of a lane.
	CarryThrough(ctx context.Context, from uint32, l *lane.Lane, b command.Body) (upload uint64, err error)
}

// target is the way to the shard that a command is for. lane is nil unless node is a LaneNode.
type target struct {
	node  Node
	shard uint32
	lane  *lane.Lane
}

func (p *Pump) targetOf(o *state.Originated) target {
	if n, ok := p.node.(LaneNode); ok {
		return target{node: p.node, lane: n.LaneOf(o.Tenant, o.TargetKey)}
	}
	return target{node: p.node, shard: p.node.ShardOf(o.Tenant, o.TargetKey)}
}

func (t target) carry(ctx context.Context, from uint32, b command.Body) (upload uint64, err error) {
	if n, ok := t.node.(LaneNode); ok {
		return n.CarryThrough(ctx, from, t.lane, b)
	}
	return t.node.CarryOrigin(ctx, from, t.shard, b)
}

func (t target) send(inc uint64, cmd []byte, frees float32, done lane.DoneFn) error {
	if t.lane == nil {
		return t.node.SendOrigin(t.shard, inc, cmd, done)
	}
	encode := func(dst []byte) []byte { return append(dst, cmd...) }
	if frees > 0 {
		return t.lane.AddSettlement(inc, frees, encode, done)
	}
	return t.lane.AddKept(inc, encode, done)
}

// answerer returns the shard that has applied the command.
func (t target) answerer(res *command.Result) uint32 {
	if t.lane == nil {
		return t.shard
	}
	return t.lane.Answerer(res).Shard
}

// splitSource is a Source that may be frozen for a split.
type splitSource interface {
	Generation() uint32
	Read(generation uint32, read func()) error
}

// page reads the next entries. It returns false while the shard is frozen. The shard lists no entries then,
// and the pump must not conclude that they are done.
func (p *Pump) page(limit int) (items []state.Originated, ok bool) {
	read := func() { items = p.machine.Origins(p.cursor, limit) }
	if s, ok := p.machine.(splitSource); ok {
		err := s.Read(s.Generation(), read)
		return items, err == nil
	}
	read()
	return items, true
}
