package access

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// ReserveQueue makes the queue with a whole filter need a rule for its name, and waits for the other nodes as a change of
// the rules does. Below local.FeatureReservedQueues it does nothing, unless the caller insists.
func (k *Keeper) ReserveQueue(ctx context.Context, filter string, insist bool) error {
	r, err := k.change(ctx, func(*revision) ([][]byte, error) {
		switch {
		case k.host.View().FeatureLevel >= local.FeatureReservedQueues:
			put := []command.Reservation{{Tenant: view.TenantOf(ctx), Filter: filter}}
			return [][]byte{command.AppendReserve(nil, &command.Reserve{Put: put})}, nil
		case insist:
			return nil, view.Refuse(view.CodeConflict, "a queue can be reserved for its workers only after the upgrade: "+
				"upgrade all nodes, and run flotilla cluster finalize")
		}
		return nil, nil
	})
	if err == nil && !r.policy.AllowsByDefault(view.TenantOf(ctx)) {
		k.spread(ctx, r.roster.Revision)
	}
	return err
}

// ReleaseQueue deletes the reservation of a deleted queue, unless a later declaration has renewed it.
func (k *Keeper) ReleaseQueue(ctx context.Context, q *command.Reservation) error {
	_, err := k.change(ctx, func(*revision) ([][]byte, error) {
		return [][]byte{command.AppendReserve(nil, &command.Reserve{Release: []command.Reservation{*q}})}, nil
	})
	return err
}

// AllowsByDefault reports whether this node lets a tenant's clients use the topics that no rule matches.
func (k *Keeper) AllowsByDefault(tenant string) bool {
	return k.current.Load().policy.AllowsByDefault(tenant)
}

// CheckCopy refuses a copy of restored data that a client could read, although it may not read the original.
func (k *Keeper) CheckCopy(ctx context.Context, c view.ImportCopy) error {
	r, err := k.read(ctx, false)
	if err != nil {
		return err
	}
	if !r.policy.CopyEscapes(view.TenantOf(ctx), c.Original, c.Prefix, k.external) {
		return nil
	}
	return view.Refuse(view.CodeConflict, "the ACL does not protect the copy as it protects %.200q: close the copy with "+
		"flotilla acl add --first '{deny: subscribe, topics: [%.200q]}', and put the rules that allow it before that one", c.Original, c.Prefix+"/#")
}
