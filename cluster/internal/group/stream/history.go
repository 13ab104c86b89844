package stream

import (
	"context"
	"encoding/json"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// UnusedPosition returns a position that follows those of all deleted streams, and is at least the date. reused reports
// whether one of them may have had this name, also in an earlier tenant with the same name. It needs an answer from every
// shard, and waits until they have deleted what is left of such a stream, because that can still grow.
func (r *Reader) UnusedPosition(ctx context.Context, tenant, name string) (position uint64, reused bool, _ error) {
	v := r.groups.View()
	position, reused = command.PositionAt(r.groups.Now()), v.Roster.HasPredecessor(tenant) && !local.Planted("positions-by-tenant-id")
	if v.FeatureLevel < local.FeatureStreamSuccessors { // some shards may not know the request
		return position, reused, nil
	}
	home := state.StreamRef{Tenant: tenant, Key: router.StreamKey(name)}
	err := r.retry(ctx, func(ctx context.Context, routing *group.Routing) error {
		all, err := Gather(int(routing.Shards()), func(i int) (state.StreamHistory, error) {
			return askHistory(ctx, routing, uint32(i+1), home)
		})
		exists, remains := false, false
		for _, h := range all {
			position, reused = max(position, h.Floor), reused || h.Reused
			exists, remains = exists || h.HasHome, remains || h.HasOthers
		}
		if remains && !exists {
			return errNotDeleted
		}
		return err
	})
	return position, reused, err
}

func askHistory(ctx context.Context, routing *group.Routing, shard uint32, home state.StreamRef) (h state.StreamHistory, _ error) {
	resp, err := askOnce(ctx, routing, wire.AskStreamHistory, request{Shard: shard, Ref: home})
	if err == nil {
		err = json.Unmarshal(resp, &h)
	}
	return h, err
}

func answerHistory(_ context.Context, rep *group.Replica, req *request) ([]byte, error) {
	h, err := rep.State.StreamHistory(req.Ref)
	if err != nil {
		return nil, err
	}
	return json.Marshal(h)
}
