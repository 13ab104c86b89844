package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// This file makes a node follow its state in the control group. A draining, drained or removing node accepts
// no clients, disconnects those that it has, and leads nothing. It tells the control leader when it is empty.

// stateEvery is how often a node reads its own state in the control group.
const stateEvery = 250 * time.Millisecond

// followState drains, undrains or ends this node as its state demands. It runs until the node stops.
func (n *Node) followState() {
	stopDraining, rate := context.CancelFunc(nil), 0 // while this node is away
	for local.Sleep(n.Ctx, tick.Until(stateEvery)) == nil {
		v := n.Groups.View()
		rec := v.Nodes[n.NodeID]
		if rec == nil {
			continue
		}
		switch rec.State {
		case command.NodeRemoved:
			if n.Cfg.Ephemeral {
				n.Fail(fmt.Errorf("%w: an operator has removed it", local.ErrForgotten))
				return
			}
			n.FailRemoved(fmt.Errorf("%w: node %s was removed from cluster %s: move its data directory aside before you reuse this machine", local.ErrIdentity, n.NodeID, n.member.ClusterID()))
			return
		case command.NodeDraining, command.NodeDrained, command.NodeRemoving:
			if want := n.Control.DrainRate(v); want != rate {
				if stopDraining != nil {
					stopDraining()
				}
				stopDraining, rate = n.goAway(want), want
			}
			if rec.State != command.NodeRemoving {
				n.Take(local.Reinstate) // its removal was cancelled, and it is drained as before
			}
			n.reportAway(rec.State)
		default:
			if stopDraining != nil {
				stopDraining()
				stopDraining, rate = nil, 0
				n.comeBack()
			}
		}
	}
}

// goAway refuses new clients and begins to send the others away.
func (n *Node) goAway(rate int) context.CancelFunc {
	n.Log.Info("drain requested by an operator", zap.String("event", "server.drain_begin"), zap.Int("rate", rate))
	n.Take(local.Drain)
	n.ports.Shut(true)
	ctx, cancel := context.WithCancel(n.Ctx)
	n.Go(func() {
		n.Groups.HandOver(ctx)
		_ = n.server.Drain(ctx, rate) // ends with the node, by undrain, or when nobody is left
	})
	return cancel
}

func (n *Node) comeBack() {
	if n.Phase().Stopping() {
		return // only the next process of this node serves again
	}
	n.server.Undrain()
	n.ports.Shut(false)
	n.Take(local.Undrain) // after a cancelled removal the next renewal registers this process anew
	n.Log.Info("node undrained, accepting clients again", zap.String("event", "server.drain_end"))
}

// reportAway takes the last step of a drain or a removal, once this node has no clients and leads no shard.
func (n *Node) reportAway(st command.NodeState) {
	if n.server.Stats().Connections > 0 || len(n.Groups.LedShards()) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(n.Ctx, time.Second)
	defer cancel()
	switch st {
	case command.NodeDraining:
		_ = n.Control.ReportDrained(ctx, n.NodeID) // the next round repeats the report
	case command.NodeRemoving:
		stranded := placement.Stranded(n.Groups.View())
		if !slices.ContainsFunc(n.Groups.Replicas(), func(r *group.Replica) bool { return r.ID != stranded }) {
			n.retire(ctx)
		}
	}
}

// retire gives the lease back for good: nobody waits for this node any more, and the removal can end.
func (n *Node) retire(ctx context.Context) {
	if n.Control.Leads() {
		if g := n.Groups.Group(0); g != nil {
			_ = g.TransferLeadership(ctx, n.Groups.Successor(g))
		}
		return // a later round gives the lease back to the next leader
	}
	n.Take(local.Retire)
	// Drop the lease first. Once no shard waits for this node, it must not route by its table (I5).
	n.lease.Drop()
	if n.Incarnation.Load() != 0 {
		n.Control.GiveLeaseBack(ctx)
	}
}
