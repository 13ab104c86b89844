package group

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// unroutedLimit is how long an originated message waits for its leader's routing lease or link before another node leads.
const unroutedLimit = 750 * time.Millisecond

// watchUnrouted transfers the leadership if this node cannot route the shard's originated messages and another voter
// can. QoS 2 and retained publishes and shared subscriptions on all nodes wait for these messages. It does the same if the
// view has stalled, because the shard would then follow no change of settings, and send no routes to a new process.
func (l *Lead) watchUnrouted(ctx context.Context) {
	var oldest uint64
	since := time.Now()
	for local.Sleep(ctx, tick.Until(dutyEvery)) == nil {
		low := l.State.OriginLow()
		if l.gs.KeepsUp(l.gs.View()) && (low != oldest || len(l.State.Origins(0, 1)) == 0 || l.gs.routingFault() == "") {
			oldest, since = low, time.Now()
		}
		if time.Since(since) < unroutedLimit {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, TransferTimeout)
		err := handTo(attempt, l.group, func(p *raftfsm.PeerStatus) bool {
			if !l.gs.routesOn(attempt, p.ID) {
				return false
			}
			fault, f := l.gs.routingFault(), l.gs.Fitness()
			if fault == "" || f.MustFollow(p.ID) || fault == faultLink && (!f.Successor(p.ID) || f.Partitioned(p.ID)) {
				return false
			}
			l.gs.Log.Info("transferring leadership: "+fault, zap.Uint32("group", l.Shard), zap.String("peer", p.ID))
			return true
		})
		cancel()
		if err != nil && ctx.Err() == nil {
			l.gs.Log.Debug("leadership transfer failed", zap.Uint32("group", l.Shard), zap.Error(err))
		}
	}
}

const (
	faultView  = "this node's replica of the control group has not caught up"
	faultLease = "this node has no routing lease"
	faultLink  = "a link of this node is down"
)

// routingFault returns what may keep this node from routing a message, or "".
func (gs *Set) routingFault() string {
	switch {
	case !gs.KeepsUp(gs.View()):
		return faultView
	case !gs.gateway.MayRoute():
		return faultLease
	case gs.Fitness().Partitioned(gs.NodeID):
		return faultLink
	}
	return ""
}

// routesOn reports whether another node confirms that it may route.
func (gs *Set) routesOn(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, dutyEvery)
	defer cancel()
	_, err := gs.peers.Remote(ctx, node, wire.AskMayRoute, nil)
	return err == nil
}

func (gs *Set) answerMayRoute(context.Context, *wire.Dec) ([]byte, error) {
	if !gs.gateway.MayRoute() {
		return nil, local.ErrLeaseLost
	}
	return nil, nil
}
