package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// finish records the progress of removals, and takes their last steps.
func (r *reconciler) finish(ctx context.Context, g *raftfsm.Group, v *state.ControlView, moving bool) {
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		switch rec := v.Nodes[id]; rec.State {
		case command.NodeRemoving:
			r.removing(ctx, v, rec, moving)
		case command.NodeRemoved:
			r.removed(ctx, g, id)
		}
	}
}

// removing ends a removal once nothing depends on the node any more.
func (r *reconciler) removing(ctx context.Context, v *state.ControlView, rec *state.NodeInfo, moving bool) {
	left := 0
	for _, nodes := range v.Placement {
		if slices.Contains(nodes, rec.ID) {
			left++
		}
	}
	run, ok := v.Running()
	ok = ok && run.Node == rec.ID
	why := ""
	switch {
	case left > 0:
		why = fmt.Sprintf("%d replicas are still to be moved", left)
	case !r.gone(ctx, v, rec.ID):
		why = "replicas are moved, removing the node from its Raft groups"
	case r.votes(rec.ID): // the removal ends the node's process, so the vote must go first
		why = "replicas are moved, removing the node's vote in the control group"
	case rec.Up:
		why = "replicas are moved, moving the node's clients"
	}
	if why != "" {
		if ok && run.Progress != why {
			run.Progress, run.UpdatedAt = why, r.c.Now()
			run.Done = run.Total - min(run.Total, uint32(left)+2)
			_ = r.decide(ctx, v, rec.ID, command.AppendPutOperation(nil, &command.PutOperation{Operation: run}))
		}
		return
	}
	r.endRemoval(ctx, v, rec)
}

// endRemoval commits that a node is out, if it is still as it was in v.
func (r *reconciler) endRemoval(ctx context.Context, v *state.ControlView, rec *state.NodeInfo) {
	if !r.c.leases.Bar(rec.ID) {
		return // the node is registering right now, and will have a lease
	}
	defer r.c.leases.Unbar(rec.ID)
	cmd := command.AppendSetNodeState(nil, &command.SetNodeState{Node: rec.ID, State: command.NodeRemoved})
	if run, ok := v.Running(); ok && run.Node == rec.ID {
		cmd = command.AppendPutOperation(cmd, &command.PutOperation{Operation: r.c.ended(run, command.OperationDone, "the node was removed from the cluster")})
	}
	if r.step("remove", rec.ID, r.decide(ctx, v, rec.ID, cmd)) {
		r.c.Log.Info("node removed", zap.String("event", "node.removed"), zap.String("peer", rec.ID))
	}
}

// votes reports whether a node has a vote in the control group.
func (r *reconciler) votes(id string) bool {
	g := r.c.groups.Group(0)
	return g == nil || slices.ContainsFunc(g.Members(), func(m raftfsm.Member) bool { return m.ID == id && m.Voter })
}

// gone reports whether a node has left the groups of all shards. It asks their leaders, not the placement.
func (r *reconciler) gone(ctx context.Context, v *state.ControlView, id string) bool {
	for shard := range v.Placement {
		info, err := r.c.groups.Info(ctx, shard)
		if err != nil || slices.ContainsFunc(info.Members, func(m group.Member) bool { return m.ID == id }) {
			return false
		}
	}
	return true
}

// removed takes a removed node out of the control group, once the node has had time to learn of its removal.
func (r *reconciler) removed(ctx context.Context, g *raftfsm.Group, id string) {
	if !slices.ContainsFunc(g.Members(), func(m raftfsm.Member) bool { return m.ID == id }) {
		return
	}
	for _, p := range g.Status().Peers {
		if p.ID == id && p.LagEntries > 0 && time.Since(p.LastContact) < 2*r.c.Cfg.Raft.Heartbeat {
			return // the node answers, and is about to learn of its removal
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r.step("removing from the control group", id, g.RemoveServer(ctx, id))
}
