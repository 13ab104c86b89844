package group

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

// A shard's leader makes its Raft group match the placement. It changes one replica at a time, and adds
// before it removes. A node deletes an unwanted replica only after the shard's leader has confirmed that the
// replica has left the group.

const (
	// promoteTimeout bounds the wait for a new replica to catch up. The leader then checks the placement
	// again.
	promoteTimeout = time.Minute
	// removeTimeout bounds the removal of one replica from its group.
	removeTimeout = 5 * time.Second
)

// keepReplicas makes the group follow its placement until the leadership ends.
func (l *Lead) keepReplicas(ctx context.Context) {
	// A new leader first needs a whole period to hear from its followers.
	for pause := dutyEvery; local.Sleep(ctx, pause) == nil; pause = tick.Until(dutyEvery) {
		if err := l.replicaStep(ctx); err != nil && ctx.Err() == nil {
			l.gs.Log.Debug("replicas do not match the placement yet", zap.Uint32("group", l.Shard), zap.Error(err))
		}
	}
}

// replicaStep brings the group one step nearer to its placement.
func (l *Lead) replicaStep(ctx context.Context) error {
	v, current := l.view()
	want := v.Placement[l.Shard]
	if len(want) == 0 || !current || !l.group.IsLeader() {
		return nil
	}
	if due, err := l.followSites(ctx); due {
		return err
	}
	members := l.group.Members()
	voting := map[string]bool{}
	for _, m := range members {
		voting[m.ID] = m.Voter
	}
	for _, id := range want {
		// Skip a node that is down. It cannot catch up, and would hold up the nodes after it.
		if voting[id] || !placement.Up(l.gs.View(), id) {
			continue
		}
		nodes := l.gs.Entrants(l.group.Voters(), want, id)
		if nodes == nil {
			continue
		}
		if err := l.promote(ctx, nodes); err != nil {
			return fmt.Errorf("add %s: %w", id, err)
		}
		if l.merge != nil { // a child on standby has no time of its own
			l.tick() // the new voter may lead next, so it needs the current time
		}
		for _, id := range nodes {
			l.gs.Log.Info("replica added", zap.String("event", "raft.replica_promoted"), zap.Uint32("group", l.Shard), zap.String("peer", id))
		}
		return nil
	}
	for _, m := range members {
		if slices.Contains(want, m.ID) || !m.Voter && placement.Suspended(l.gs.View(), l.Shard, m.ID) {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, removeTimeout)
		defer cancel()
		if now, err := l.gs.CurrentView(ctx); err != nil || !slices.Equal(now.Placement[l.Shard], want) {
			return err // the move may have been abandoned
		}
		if m.ID == l.gs.NodeID {
			return l.handOver(ctx, want)
		}
		if healthy := l.healthy(want); m.Voter && healthy < len(want)/2+1 {
			return fmt.Errorf("remove %s: only %d of the %d other replicas are up", m.ID, healthy, len(want))
		}
		if err := l.group.RemoveServer(ctx, m.ID); err != nil {
			return fmt.Errorf("remove %s: %w", m.ID, err)
		}
		l.gs.Log.Info("replica removed", zap.String("event", "raft.replica_removed"), zap.Uint32("group", l.Shard), zap.String("peer", m.ID))
		return nil
	}
	return nil
}

// followSites takes all steps that the sites demand, and reports whether there were any.
func (l *Lead) followSites(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	if l.promotedSiteIsIncomplete() {
		return false, nil
	}
	for stepped := false; ; stepped = true {
		if due, err := l.group.FollowSites(ctx, l.gs.shardPromotions()); !due || err != nil || !l.group.IsLeader() {
			return stepped || due, err
		}
	}
}

// promotedSiteIsIncomplete reports whether this node leads from outside a promoted site that has a voter down. That
// site could not elect a leader, so this one stays, and can replace the voter.
func (l *Lead) promotedSiteIsIncomplete() bool {
	voters := l.group.Voters()
	self, _ := voters.Voter(l.gs.NodeID)
	site := voters.Promoted(l.gs.shardPromotions())
	return site != "" && site != self.Site &&
		slices.ContainsFunc(voters, func(o quorum.Voter) bool { return o.Site == site && !placement.Up(l.gs.View(), o.ID) })
}

// promote adds voters. It gives up when one of them goes down or the move is abandoned.
func (l *Lead) promote(ctx context.Context, nodes []string) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	watcher.Go(func() {
		for local.Sleep(ctx, dutyEvery) == nil {
			v := l.gs.View()
			gone := func(id string) bool { return !placement.Up(v, id) || !slices.Contains(v.Placement[l.Shard], id) }
			if slices.ContainsFunc(nodes, gone) || l.group.Voters().Promoted(l.gs.shardPromotions()) != "" && !l.promotedSiteIsIncomplete() {
				cancel()
			}
		}
	})
	return l.group.AddVoters(ctx, nodes...)
}

// handOver gives the leadership to a replica that stays, because a leader does not remove itself. It skips
// lagging replicas, since there is no hurry.
func (l *Lead) handOver(ctx context.Context, want []string) error {
	lags := l.group.Lags()
	return l.gs.handToFitFirst(ctx, l.group, func(id string) bool {
		return slices.Contains(want, id) && placement.Up(l.gs.View(), id) && CaughtUp(lags[id])
	})
}

func (l *Lead) healthy(nodes []string) int {
	n := 0
	for _, id := range nodes {
		if placement.Up(l.gs.View(), id) {
			n++
		}
	}
	return n
}

// WatchReplicas looks for replicas to drop until the node ends. It waits for other nodes, so it must not run
// on the goroutine that follows the control group.
func (gs *Set) WatchReplicas() {
	for local.Sleep(gs.Ctx, time.Second) == nil {
		gs.dropReplicas(gs.Ctx)
	}
}

// dropReplicas closes and deletes the replicas that are not this node's any more.
func (gs *Set) dropReplicas(ctx context.Context) {
	for _, r := range gs.Replicas() {
		want := gs.View().Placement[r.ID]
		if len(want) == 0 || slices.Contains(want, gs.NodeID) || r.Group.IsLeader() {
			continue
		}
		last := r.Group.Status().LastIndex
		info, err := gs.Info(ctx, r.ID)
		if err != nil || info.has(gs.NodeID) || !confirmRemoval(ctx, gs.peers.Ask, info.Leader, r.ID, gs.NodeID) {
			continue // the group may still count on this replica
		}
		if slices.Contains(gs.View().Placement[r.ID], gs.NodeID) || r.Group.Status().LastIndex != last {
			continue // it is wanted again, or a leader may have added it while the reply was in transit
		}
		gs.dropping[r.ID].Store(true)
		gs.replicas[r.ID].Store(nil)
		if err := r.Group.Close(); err != nil {
			gs.Log.Warn("closing a replica failed", zap.Uint32("group", r.ID), zap.Error(err))
		}
		if err := gs.host.DropGroup(r.ID); err != nil {
			if gs.Ctx.Err() == nil {
				gs.Fail(err)
			}
			return
		}
		gs.dropping[r.ID].Store(false)
		gs.Hint(r.ID, info.Leader)
		gs.Log.Info("local replica deleted", zap.String("event", "raft.replica_removed"), zap.Uint32("group", r.ID), zap.String("peer", gs.NodeID))
	}
}
