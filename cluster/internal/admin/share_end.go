package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A share hears a moment later that the session of a member has ended. So EndShare asks a few times.
const endShareTries, endSharePause = 5, 200 * time.Millisecond

// EndShare drops a queue that has outlived its members. It returns after the commit in the home, which
// then deletes the other partitions.
func (ad *Admin) EndShare(ctx context.Context, name, filter string) error {
	cmd := command.EndShare{Tenant: view.TenantOf(ctx), Filter: router.JoinShare(name, filter)}
	inUse := view.Refuse(view.CodeConflict,
		"shared subscription %q has members: delete their sessions first (flotilla share show, flotilla session rm)", name)
	reservation := ad.groups.View().Roster.Reservation(cmd.Tenant, cmd.Filter) // read first, so that it is not a successor's
	share, number, err := ad.currentShare(ctx, cmd.Tenant, cmd.Filter)
	if err != nil {
		return err
	}
	cmd.Share = number
	encode := func(dst []byte) []byte { return command.AppendEndShare(dst, &cmd) }
	for try := 1; ; try++ {
		l := ad.gateway.LaneOf(cmd.Tenant, cmd.Filter)
		res, _, err := ad.gateway.ProposeThrough(ctx, l, encode, nil)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
		case res.Code == command.OK, res.Code == command.NoMatch: // it may have ended by itself since
			if reservation != nil && share.Declared != nil {
				ad.releaseQueue(ctx, reservation)
			}
			return nil
		case res.Code != command.Occupied:
			return fmt.Errorf("%w: shard %d returned %v", local.ErrNoLeader, l.Answerer(&res).Shard, res.Code)
		case try == endShareTries || local.Sleep(ctx, endSharePause) != nil:
			return inUse
		}
	}
}

// releaseQueue does not fail, because the queue is already deleted, and a reservation that stays admits nobody.
func (ad *Admin) releaseQueue(ctx context.Context, q *command.Reservation) {
	if err := ad.access.ReleaseQueue(ctx, q); err != nil {
		ad.Log.Warn("the queue is deleted, but a shared subscription with its name and filter still needs an ACL rule",
			zap.String("filter", q.Filter), zap.Error(err))
	}
}

// findSharePage is small, because findShare begins to read just before the share.
const findSharePage = 16

// currentShare is like findShare, but the existence and the number of the share are linearizable.
func (ad *Admin) currentShare(ctx context.Context, tenant, key string) (view.Share, uint64, error) {
	for {
		current, err := ad.readQueue(ctx, queueQuestion{Ref: state.QueueRef{Tenant: tenant, Key: key}})
		if err != nil {
			return view.Share{}, 0, err
		}
		share, number, err := ad.findShare(ctx, tenant, key)
		if number == current.Share.Number || err != nil && !errors.Is(err, view.ErrNotFound) {
			return share, number, err
		}
		if err := local.Sleep(ctx, handOverPause); err != nil {
			return view.Share{}, 0, err
		}
	}
}

// findShare finds a share and its number by its whole filter, or by the key of a partition. It reads any replica, which
// may lag.
func (ad *Admin) findShare(ctx context.Context, tenant, filter string) (share view.Share, number uint64, err error) {
	err = ad.groups.Read(ctx, func(routing *group.Routing) (err error) {
		share, number, err = ad.findShareIn(ctx, routing, tenant, filter)
		return err
	})
	return share, number, err
}

func (ad *Admin) findShareIn(ctx context.Context, routing *group.Routing, tenant, filter string) (view.Share, uint64, error) {
	shard := routing.SlotShard(router.KeySlot(tenant, filter))
	want := (&state.ShareView{Tenant: tenant, Filter: filter}).Cursor()
	for after := want[:len(want)-1]; after < want; {
		page, err := ad.sharesOf(ctx, routing, shard, after, findSharePage)
		if err != nil {
			return view.Share{}, 0, err
		}
		if len(page.Numbers) != len(page.Cursors) {
			return view.Share{}, 0, wire.ErrMalformed
		}
		if at := slices.Index(page.Cursors, want); at >= 0 {
			return page.Items[at], page.Numbers[at], nil
		}
		if !page.More || len(page.Cursors) == 0 {
			break
		}
		after = page.Cursors[len(page.Cursors)-1]
	}
	return view.Share{}, 0, fmt.Errorf("shared subscription %q: %w", filter, view.ErrNotFound)
}
