package access

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

const (
	// stepLimit bounds one attempt of the work in the background.
	stepLimit = 10 * time.Second
	// endedAtOnce is how many sessions end in one entry of a shard's log. Other clients wait behind it.
	endedAtOnce = 250
)

// RemoveUser takes all rights from a user, and waits a second for the end of its sessions. The answer still
// has the user if they take longer. The removal then goes on by itself.
func (k *Keeper) RemoveUser(ctx context.Context, name string) (view.ChangedUser, error) {
	tenant := view.TenantOf(ctx)
	r, err := k.change(ctx, func(r *revision) ([][]byte, error) {
		old := r.roster.User(tenant, name)
		if old == nil {
			return nil, noUser(name)
		}
		if old.Removing {
			return nil, nil
		}
		if err := checkRemovable(&r.roster, tenant); err != nil {
			return nil, err
		}
		u := *old
		u.Removing, u.UpdatedAt = true, k.node.Now()
		return putUsers(u), nil
	})
	if err != nil {
		return view.ChangedUser{}, err
	}
	k.tell(ctx, "user.changed", "removed", zap.String("user", name))
	ctx, cancel := context.WithTimeout(ctx, rolloutWait)
	defer cancel()
	out := view.ChangedUser{Rollout: k.spread(ctx, r.roster.Revision)}
	var left *command.User
	gone := func(r *roster.Roster) bool { left = r.User(tenant, name); return left == nil || !left.Removing }
	if k.await(ctx, gone) != nil {
		out.User = userView(left)
	}
	return out, nil
}

// checkRemovable refuses to remove a login that the rest of a tenant's restore would bring back.
func checkRemovable(r *roster.Roster, tenant string) error {
	if r.Tenant(tenant).Restoring == 0 {
		return nil
	}
	return view.Refuse(view.CodeConflict, "the tenant is only partly restored, and the rest of the restore would bring this login back: "+
		"disable the user now (flotilla user set NAME --disable), or repeat flotilla cluster restore first")
}

// finishRemovals ends the removals that have begun, while this node leads the control group.
func (k *Keeper) finishRemovals() {
	for k.removalDue.wait(k.node.Ctx) {
		for r := k.Roster(); len(r.Removing()) > 0; r = k.Roster() {
			pause := retryPause
			if err := k.removalStep(r); err != nil {
				k.node.Log.Debug("removing users failed, retrying", zap.Error(err))
				pause = reviewPause
			}
			if local.Sleep(k.node.Ctx, pause) != nil {
				return
			}
		}
	}
}

// removalStep ends some sessions of the marked users, and forgets the users that have none left.
func (k *Keeper) removalStep(r *roster.Roster) error {
	if !k.host.Leads() || k.changeable() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(k.node.Ctx, stepLimit)
	defer cancel()
	if pending := k.spread(ctx, r.Revision).Pending; len(pending) > 0 {
		return fmt.Errorf("the nodes %v may still accept these users", pending)
	}
	for _, u := range r.Removing() {
		left, err := k.endSessions(ctx, u)
		if err == nil && !left {
			drop := command.DropUser{Tenant: u.Tenant, Name: u.Name, Version: u.Version}
			_, err = k.host.CommitRoster(ctx, command.AppendDropUser(nil, &drop))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// endSessions has every shard end sessions of a user. left says that a shard still had something of it. The
// questions name the generations of one view, so that a split cannot move a session to a shard that is not asked.
func (k *Keeper) endSessions(ctx context.Context, u *command.User) (left bool, err error) {
	v := k.host.View()
	for shard := uint32(1); shard <= v.Shards; shard++ {
		question := wire.Bytes(wire.Bytes(wire.Uint(nil, uint64(shard)), u.Tenant), u.Name)
		if generation := v.Generation(shard); generation != 0 {
			question = wire.Uint(question, uint64(generation))
		}
		answer, err := k.host.AskLeader(ctx, shard, wire.AskEndUser, question)
		if err != nil {
			return false, err
		}
		d := wire.Dec{B: answer}
		if left = d.Bool() || left; d.Err() != nil {
			return false, d.Err()
		}
	}
	return left, nil
}

// answerEndUser runs on the leader of a shard. Neither a late question nor a late command harms the next
// owner of the name: the mark is read after the sessions, and each command names an epoch.
func (k *Keeper) answerEndUser(ctx context.Context, d *wire.Dec) ([]byte, error) {
	id, tenant, name := d.Uint(), d.String(), d.String()
	var generation uint32
	if len(d.B) > 0 {
		generation = uint32(d.Uint())
	}
	if d.Err() != nil || id > local.MaxShards {
		return nil, wire.ErrMalformed
	}
	shard, propose, err := k.host.LedShard(ctx, uint32(id))
	if err != nil {
		return nil, err
	}
	var sessions []command.SessionRef
	var wills bool
	if err := shard.Read(generation, func() { sessions, wills = shard.OfUser(tenant, name, endedAtOnce) }); err != nil {
		return nil, err
	}
	if len(sessions) == 0 {
		return wire.Bool(nil, wills), nil
	}
	r, err := k.read(ctx, false)
	if err != nil {
		return nil, err
	}
	if u := r.roster.User(tenant, name); u != nil && u.Removing {
		var cmds []byte
		for _, ref := range sessions {
			if len(cmds) < roster.PartBytes {
				cmds = command.AppendEndSession(cmds, &command.EndSession{Key: ref.SessionKey, Epoch: ref.Epoch, At: k.node.Now()})
			}
		}
		propose(cmds)
	}
	return wire.Bool(nil, true), nil
}
