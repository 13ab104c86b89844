package group

import (
	"context"
	"errors"
	"sync"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// FollowFitness transfers every leadership that this node has or wins while it is unfit or must follow. It runs
// until the node stops. The node still stands for election, because it may be the only voter that can win.
func (gs *Set) FollowFitness() {
	for local.Sleep(gs.Ctx, tick.Until(fitness.Interval/2)) == nil {
		if f := gs.Fitness(); f.Fit(gs.NodeID) && !f.MustFollow(gs.NodeID) {
			continue
		}
		var transfers sync.WaitGroup
		for _, l := range gs.LedShards() {
			transfers.Go(func() { gs.transferToFit(l.group) })
		}
		if g := gs.Group(0); g.IsLeader() {
			gs.transferToFit(g)
		}
		transfers.Wait()
	}
}

func (gs *Set) transferToFit(g *raftfsm.Group) {
	ctx, cancel := context.WithTimeout(gs.Ctx, 2*TransferTimeout)
	defer cancel()
	var voters []string
	for _, p := range successors(g) {
		voters = append(voters, p.ID)
	}
	f := gs.Fitness()
	err := handTo(ctx, g, func(p *raftfsm.PeerStatus) bool {
		if f.MustFollow(gs.NodeID) {
			return f.NextLeader(p.ID, voters)
		}
		return gs.Fitness().Successor(p.ID)
	})
	if errors.Is(err, raftfsm.ErrTransferFailed) {
		err = handTo(ctx, g, func(p *raftfsm.PeerStatus) bool {
			return gs.Fitness().Fallback(p.ID, voters) && p.LagEntries <= CaughtUpLag
		})
	}
	if err != nil {
		gs.Log.Debug("leadership transfer failed", zap.Uint32("group", g.ID()), zap.Error(err))
	}
}
