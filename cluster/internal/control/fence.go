package control

import (
	"context"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The lease watch is the only writer of the floors and of the bounds on lease lengths. It commits one change
// at a time, so each is computed from a view with the earlier ones.

// fenceRequest is a shard leader's request that waits for the lease watch.
type fenceRequest struct {
	lease.Fence
	fenced chan map[string]uint64 // capacity 1
}

// answerFence tells a shard's leader which gateways cannot route without its routes any more.
func (c *Control) answerFence(ctx context.Context, d *wire.Dec) ([]byte, error) {
	fence, err := lease.DecodeFence(d.B)
	if err != nil {
		return nil, err
	}
	l := c.lead.Load()
	if l == nil {
		return nil, errNotControlLeader
	}
	req := fenceRequest{Fence: fence, fenced: make(chan map[string]uint64, 1)}
	select {
	case l.fences <- req:
	case <-l.done:
		return nil, errNotControlLeader
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	fence.Gateways = <-req.fenced // the lease watch answers every request that it takes
	return fence.Append(nil), nil
}

// fence answers first and the requests that wait behind it, with one commit.
//
// A grant is recorded before its floors are read, and a floor is applied before the expiry is checked again.
// So a routing lease either carries the floor, or keeps its gateway out of the answer.
func (c *Control) fence(ctx context.Context, l *leader, first fenceRequest) {
	reqs := []fenceRequest{first}
	for more := true; more; {
		select {
		case req := <-l.fences:
			reqs = append(reqs, req)
		default:
			more = false
		}
	}
	var err error
	if cmds := raiseFloors(c.groups.View(), l.routing, reqs); len(cmds) > 0 {
		_, err = l.commit(ctx, cmds)
	}
	now := time.Now()
	for _, req := range reqs {
		for node := range req.Gateways {
			if err != nil || !l.routing.Expired(node, now) {
				delete(req.Gateways, node)
			}
		}
		req.fenced <- req.Gateways
	}
}

// raiseFloors returns the commands that store a floor for each gateway whose routing lease has expired. It
// removes the other gateways from the requests. A floor never falls, even if a deposed shard leader asks.
func raiseFloors(v *state.ControlView, routing *lease.Expiries, reqs []fenceRequest) (cmds []byte) {
	indexes := map[setting.Floor]uint64{} // by floor without its index
	for _, f := range setting.Floors(v) {
		indexes[setting.Floor{Node: f.Node, Incarnation: f.Incarnation, Shard: f.Shard}] = f.Index
	}
	count, now := 0, time.Now()
	for _, req := range reqs {
		for node, incarnation := range req.Gateways {
			if !isUpAs(v, node, incarnation) || !routing.Expired(node, now) || count == maxCommitted {
				delete(req.Gateways, node)
				continue
			}
			f := setting.Floor{Node: node, Incarnation: incarnation, Shard: req.Shard}
			indexes[f] = max(indexes[f], req.Index)
			f.Index = indexes[f]
			cmds = command.AppendSet(cmds, &command.Set{Setting: f.Setting()})
			count++
		}
	}
	return cmds
}

func isUpAs(v *state.ControlView, node string, incarnation uint64) bool {
	return placement.Up(v, node) && v.Nodes[node].Incarnation == incarnation
}

// floorsOf returns the floors of a process, by shard.
func floorsOf(v *state.ControlView, node string, incarnation uint64) map[uint32]uint64 {
	var floors map[uint32]uint64
	for _, f := range setting.Floors(v) {
		if f.Node == node && f.Incarnation == incarnation {
			if floors == nil {
				floors = map[uint32]uint64{}
			}
			floors[f.Shard] = f.Index
		}
	}
	return floors
}

// dropFloors deletes the floors of processes that are gone. After a failure the next round tries again.
func (c *Control) dropFloors(ctx context.Context, l *leader, v *state.ControlView) {
	var cmds []byte
	count := 0
	for _, f := range setting.Floors(v) {
		if !isUpAs(v, f.Node, f.Incarnation) && count < maxCommitted {
			cmds = command.AppendSet(cmds, &command.Set{Setting: command.Setting{Key: f.Setting().Key}})
			count++
		}
	}
	if count > 0 {
		_, _ = l.commit(ctx, cmds)
	}
}

// inherit returns a new leader's record of one kind of lease. key names the bound of that kind.
func (c *Control) inherit(v *state.ControlView, key string, wanted time.Duration) *lease.Expiries {
	bound := setting.LeaseBound(&c.Cfg, v, key)
	return lease.NewExpiries(min(wanted, bound), bound, time.Now())
}

// followLength moves the length of one kind of lease to its setting. The committed bound always covers every
// lease that a gateway holds, because the next leader knows nothing else. So the bound rises before longer
// leases are granted, and falls only after the longer ones have been replaced or have expired.
func (c *Control) followLength(ctx context.Context, l *leader, e *lease.Expiries, key string, wanted time.Duration) {
	v := c.groups.View()
	if !v.Formed() {
		e.SetLength(wanted) // the first leader starts before the settings are committed
		return
	}
	if wanted <= e.Length() {
		e.SetLength(wanted)
		if wanted == setting.LeaseBound(&c.Cfg, v, key) || !e.Settled(placement.AllUp(v)) {
			return
		}
	}
	bound := wanted
	if wanted > e.Length() { // leases from before an earlier change may still be longer
		bound = max(wanted, setting.LeaseBound(&c.Cfg, v, key))
	}
	set := command.Set{Setting: command.Setting{Key: key, Value: strconv.FormatInt(bound.Milliseconds(), 10)}}
	if _, err := l.commit(ctx, command.AppendSet(nil, &set)); err != nil {
		c.Log.Debug("could not commit the lease bound", zap.String("key", key), zap.Error(err))
		return
	}
	e.SetLength(wanted)
}
