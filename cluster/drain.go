package cluster

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A node follows what was decided about it: while it is draining, drained or removing, it accepts no clients, sends
// those that it has away, and leads nothing. It says when that is done; the control leader notes it.

// stateEvery is how often a node looks at what was decided about it.
const stateEvery = 250 * time.Millisecond

// followState runs until the node stops.
func (n *Node) followState() {
	stopDraining, rate := context.CancelFunc(nil), 0 // while this node is away
	for local.Sleep(n.Ctx, stateEvery) == nil {
		v := n.Groups.View()
		rec := v.Nodes[n.NodeID]
		if rec == nil {
			continue
		}
		switch rec.State {
		case command.NodeRemoved:
			n.Fail(fmt.Errorf("%w: node %s was removed from cluster %s: its data directory can be deleted", local.ErrIdentity, n.NodeID, n.member.ClusterID()))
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
	n.Log.Info("drain begins by an operator's decision", zap.String("event", "server.drain_begin"), zap.Int("rate", rate))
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
		return // its next process comes back
	}
	n.server.Undrain()
	n.ports.Shut(false)
	n.Take(local.Undrain) // after a cancelled removal the next renewal registers this process anew
	n.Log.Info("drain is over, clients are served again", zap.String("event", "server.drain_end"))
}

// reportAway tells the control leader that nothing is left here.
func (n *Node) reportAway(st command.NodeState) {
	if n.server.Stats().Connections > 0 || len(n.Groups.LedShards()) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(n.Ctx, time.Second)
	defer cancel()
	switch st {
	case command.NodeDraining:
		_ = n.Control.ReportDrained(ctx, n.NodeID) // said again in the next round
	case command.NodeRemoving:
		if len(n.Groups.Replicas()) == 0 {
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
		return // the next leader finishes it
	}
	n.Take(local.Retire)
	// The right goes first: from the moment when nobody waits for this node, it must not route by its table (I5).
	n.lease.Drop()
	if n.Incarnation.Load() != 0 {
		n.Control.GiveLeaseBack(ctx)
	}
}
