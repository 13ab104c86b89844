package control

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/group"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// spreadLeaders moves one leadership: away from a node that drains or leaves, or from one that leads two more than
// another that could.
func (r *reconciler) spreadLeaders(ctx context.Context, v *state.ControlView) {
	infos := map[uint32]group.Info{}
	for shard := range v.Placement {
		info, err := r.c.groups.Info(ctx, shard)
		if err != nil {
			return // not a time to move anything
		}
		infos[shard] = info
	}
	for unfit := map[string]bool{}; ; {
		shard, to, away := nextLeader(v, infos, unfit)
		if to == "" {
			return
		}
		// Its leader may not reach a node that answers here: then another one gets it.
		if ctx.Err() != nil || r.fit(ctx, to, away) && r.step("transfer a leadership to", to, r.c.groups.Transfer(ctx, shard, to)) {
			return
		}
		unfit[to] = true
	}
}

// fit asks a node whether it may be given a leadership. One that was killed counts as up until its lease ends, and one that stops until its last client
// is gone: the first would stop the group while it is waited for, the second has just handed over what it led. Where a node must lead no longer, any other will do that answers.
func (r *reconciler) fit(ctx context.Context, node string, away bool) bool {
	ctx, cancel := context.WithTimeout(ctx, group.InfoTimeout)
	defer cancel()
	resp, err := r.c.peers.Ask(ctx, node, wire.AskStatus, nil)
	if err != nil {
		return false
	}
	st, err := ask.Decode[struct {
		Ready bool `json:"ready"`
	}](resp)
	return err == nil && (st.Ready || away)
}

// nextLeader is the leadership that is to be moved first, and to whom, "" for none. away: its leader must not keep it.
func nextLeader(v *state.ControlView, infos map[uint32]group.Info, unfit map[string]bool) (shard uint32, to string, away bool) {
	leads := map[string]int{}
	for _, info := range infos {
		leads[info.Leader]++
	}
	able := func(id string) bool {
		rec := v.Nodes[id]
		return rec != nil && rec.Up && rec.State == command.NodeReady
	}
	weight := func(shard uint32) int {
		from := infos[shard].Leader
		if !able(from) {
			return leads[from] + len(infos) // before all others
		}
		return leads[from]
	}
	// Who leads most may have nobody to give to: then the next one gives.
	shards := slices.SortedFunc(maps.Keys(infos), func(a, b uint32) int {
		return cmp.Or(cmp.Compare(weight(b), weight(a)), cmp.Compare(infos[a].Leader, infos[b].Leader), cmp.Compare(a, b))
	})
	for _, shard := range shards {
		from, to := infos[shard].Leader, ""
		for _, m := range infos[shard].Members { // a group waits for one that lags, and takes nothing meanwhile
			id := m.ID
			if id != from && able(id) && !unfit[id] && m.Voter && m.Lag <= group.CaughtUpLag && slices.Contains(v.Placement[shard], id) &&
				(to == "" || cmp.Or(cmp.Compare(leads[id], leads[to]), cmp.Compare(id, to)) < 0) {
				to = id
			}
		}
		if to != "" && (!able(from) || leads[from]-leads[to] >= 2) {
			return shard, to, !able(from)
		}
	}
	return 0, "", false
}
