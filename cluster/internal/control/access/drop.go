package access

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// dropEvery is how often a node looks for what removed tenants have left in the groups that it leads.
	dropEvery = time.Second
	// dropPause lies between two steps, so that the commands of other tenants pass.
	dropPause = 50 * time.Millisecond
)

// dropRemovedTenants deletes the data of removed tenants in small steps. It never stops looking, because a
// command may arrive long after the removal.
func (k *Keeper) dropRemovedTenants() {
	for pause := dropEvery; local.Sleep(k.node.Ctx, pause) == nil; {
		pause = dropEvery
		if !k.Roster().HasTenants() {
			continue
		}
		if busy, err := k.dropStep(); err != nil {
			k.node.Log.Debug("deleting a tenant's data failed, retrying", zap.Error(err))
		} else if busy {
			pause = dropPause
		}
	}
}

// dropStep takes one step in each group that this node leads, and reports whether there was one.
func (k *Keeper) dropStep() (busy bool, err error) {
	ctx, cancel := context.WithTimeout(k.node.Ctx, stepLimit)
	defer cancel()
	for _, lead := range k.host.LedShards() {
		if lead.State.IsCopy() {
			continue // the child of a split follows its parent's deletions
		}
		ids := lead.State.Tenants()
		if i := slices.IndexFunc(ids, k.Roster().Removed); i >= 0 {
			busy, err = true, errors.Join(err, k.dropInShard(ctx, lead.Shard, ids[i]))
		}
	}
	if !k.host.Leads() || k.changeable() != nil {
		return busy, err
	}
	if id := k.Roster().Remains(); id != "" {
		_, failed := k.host.CommitRoster(ctx, command.AppendDropTenant(nil, &command.DropTenant{ID: id}))
		return true, errors.Join(err, failed)
	}
	return busy, err
}

// dropInShard asks the control leader first, because a restore can bring a removed tenant back.
func (k *Keeper) dropInShard(ctx context.Context, shard uint32, id string) error {
	_, propose, err := k.host.LedShard(ctx, shard)
	if err != nil {
		return err
	}
	_, err = k.read(ctx, false)
	if err = cmp.Or(err, k.changeable()); err == nil && k.host.View().Roster.Removed(id) {
		propose(command.AppendDropTenant(nil, &command.DropTenant{ID: id}))
	}
	return err
}
