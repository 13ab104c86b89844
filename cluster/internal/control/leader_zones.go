package control

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// transfersAtOnce bounds the leaderships that move into the preferred zones in one round.
const transfersAtOnce = 32

// zoneRank sorts the nodes that placement.leader_zones prefers before the others.
func zoneRank(v *state.ControlView, id string) int {
	if placement.PreferredLeader(v, id) {
		return 0
	}
	return 1
}

// followLeaderZones moves leaderships into the preferred zones, and reports whether it has moved any. The control
// group comes last, because its transfer stops this reconciler.
func (r *reconciler) followLeaderZones(ctx context.Context, g *raftfsm.Group, v *state.ControlView) bool {
	zones, before := setting.LeaderZones(v), r.leaderZones
	r.leaderZones = zones
	if zones == nil || slices.Equal(zones, before) && time.Now().Before(r.zonesDue) {
		return false
	}
	checked := map[string]bool{}
	able := func(id string) bool {
		if _, ok := checked[id]; !ok {
			checked[id] = placement.PreferredLeader(v, id) && placement.Up(v, id) && !r.c.Fitness().MustFollow(id) && r.fit(ctx, id, false)
		}
		return checked[id]
	}
	var transfers sync.WaitGroup
	var moved atomic.Bool
	for shard, to := range zoneTransfers(v, r.c.groupInfos(ctx, slices.Sorted(maps.Keys(v.Placement))), able) {
		transfers.Go(func() {
			if r.step("transferring leadership to a preferred zone", to, r.c.groups.Transfer(ctx, shard, to)) {
				moved.Store(true)
			}
		})
	}
	transfers.Wait()
	if moved.Load() {
		r.zonesDue = time.Now()
		return true
	}
	r.zonesDue = time.Now().Add(leadersEvery)
	return !placement.PreferredLeader(v, r.c.NodeID) && r.moveControlLeader(ctx, g, v, able)
}

// moveControlLeader transfers the leadership of the control group to an able voter that keeps its vote.
func (r *reconciler) moveControlLeader(ctx context.Context, g *raftfsm.Group, v *state.ControlView, able func(string) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	voting := map[string]bool{}
	for _, voter := range g.Voters() {
		voting[voter.ID] = true
	}
	for _, id := range slices.Sorted(maps.Keys(placement.Voters(v, voting))) {
		if _, caughtUp := r.steady[id]; caughtUp && voting[id] && able(id) {
			return r.step("transferring leadership of the control group", id, g.TransferLeadership(ctx, id))
		}
	}
	return false
}

// zoneTransfers returns the next leader of shards that are led outside the preferred zones. It leaves a shard alone
// during a promotion, and while it copies a replica, because the next leader would start that copy again.
func zoneTransfers(v *state.ControlView, infos map[uint32]group.Info, able func(id string) bool) map[uint32]string {
	leads, out := map[string]int{}, map[uint32]string{}
	for _, info := range infos {
		leads[info.Leader]++
	}
	for _, shard := range slices.Sorted(maps.Keys(infos)) {
		info := infos[shard]
		pr := progressOf(v, shard, info.Members)
		if placement.PreferredLeader(v, info.Leader) || len(pr.unfinished) > 0 || info.Voters.Promoted(setting.Promotions(v)) != "" {
			continue
		}
		candidates := slices.DeleteFunc(pr.caughtUp, func(id string) bool { return !able(id) })
		if len(candidates) > 0 && len(out) < transfersAtOnce {
			out[shard] = slices.MinFunc(candidates, func(a, b string) int { return leads[a] - leads[b] })
			leads[out[shard]]++
		}
	}
	return out
}
