package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/backfill"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func (ad *Admin) newBackfills() *backfill.Service {
	return &backfill.Service{
		Groups: ad.groups, Control: ad.control, Limits: ad.limits, Payloads: ad.payloads, Streams: ad.gateway.Streams(),
		FindQueue: ad.currentShare,
	}
}

// FollowBackfills starts and stops this node's work on backfills and consumer groups. The node calls it from one
// goroutine, at least once a second.
func (ad *Admin) FollowBackfills() { ad.backfills.Follow() }

// StartBackfill begins to copy a time range of a stream into a shared subscription.
func (ad *Admin) StartBackfill(ctx context.Context, name string, req view.BackfillRequest) (view.Backfill, error) {
	if err := ad.checkBackfill(name, &req); err != nil {
		return view.Backfill{}, err
	}
	if err := ad.awaitControl(ctx); err != nil {
		return view.Backfill{}, err
	}
	parts, err := ad.gateway.Streams().Describe(ctx, view.TenantOf(ctx), name)
	if err == nil && parts[0].Config.Restoring {
		err = unfinishedStream(name)
	}
	if err == nil && !router.Overlap(req.Filter, parts[0].Config.Filter) {
		err = view.Refuse(view.CodeInvalid, "the filter %q matches none of the stream's topics, which are %q", req.Filter, parts[0].Config.Filter)
	}
	var r *backfill.Record
	if err == nil {
		b := view.Backfill{Stream: name, Share: req.Share, Filter: req.Filter, From: req.From, To: req.To}
		r, err = ad.backfills.Start(ctx, &b, parts)
	}
	if errors.Is(err, state.ErrNoStream) {
		err = fmt.Errorf("stream %q: %w", name, view.ErrNotFound)
	}
	if err != nil {
		return view.Backfill{}, err
	}
	return r.Backfill, nil
}

func (ad *Admin) checkBackfill(name string, req *view.BackfillRequest) error {
	if err := router.CheckStreamName(name); err != nil {
		return view.Refuse(view.CodeInvalid, "%v", err)
	}
	if req.From != nil && req.To != nil && !req.From.Before(*req.To) {
		return view.Refuse(view.CodeInvalid, "the start of the time range must be before its end")
	}
	if share, _, _, err := router.SplitShare(router.JoinShare(req.Share, req.Filter)); err != nil || share != req.Share {
		return view.Refuse(view.CodeInvalid, "%q and %q are not the name and filter of a shared subscription", req.Share, req.Filter)
	}
	return ad.checkFilter(req.Filter)
}

// Backfills lists the tenant's backfills, newest first.
func (ad *Admin) Backfills(ctx context.Context) (list []view.Backfill, err error) {
	if err := ad.awaitControl(ctx); err != nil {
		return nil, err
	}
	for _, r := range backfill.Records(ad.groups.View()) {
		if r.Tenant == view.TenantOf(ctx) {
			list = append(list, r.Backfill)
		}
	}
	return list, nil
}

// awaitControl waits until the view is current, and outlasts a hand-over of the control group's leadership.
func (ad *Admin) awaitControl(ctx context.Context) error {
	if _, err := ad.readIndex(ctx, 0); err != nil {
		return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	return ad.groups.Barrier(ctx)
}

// Backfill returns one of the tenant's backfills.
func (ad *Admin) Backfill(ctx context.Context, id string) (view.Backfill, error) {
	list, err := ad.Backfills(ctx)
	if err != nil {
		return view.Backfill{}, err
	}
	for i := range list {
		if list[i].ID == id {
			return list[i], nil
		}
	}
	return view.Backfill{}, fmt.Errorf("backfill %s: %w", id, view.ErrNotFound)
}

// CancelBackfill stops one of the tenant's backfills, unless it has finished. Queued messages stay.
func (ad *Admin) CancelBackfill(ctx context.Context, id string) (view.Backfill, error) {
	if _, err := ad.Backfill(ctx, id); err != nil {
		return view.Backfill{}, err
	}
	r, err := ad.backfills.Cancel(ctx, id)
	if err != nil {
		return view.Backfill{}, err
	}
	return r.Backfill, nil
}

// backfillOperation counts its steps in percent, because a number of messages may not fit.
func backfillOperation(r *backfill.Record) view.Operation {
	op := view.Operation{
		ID: r.ID, Kind: "backfill", State: r.State, Error: r.Error, StartedAt: r.StartedAt, UpdatedAt: r.UpdatedAt,
		Done: 100, Total: 100,
		Progress: fmt.Sprintf("%d messages of stream %s queued for %s", r.Queued, r.Stream, router.JoinShare(r.Share, r.Filter)),
	}
	if r.Total > 0 {
		op.Done = uint32(100 * r.Read / r.Total)
	}
	if r.Tenant != "" {
		op.Progress += " in tenant " + command.TenantName(r.Tenant)
	}
	if r.Waiting != "" {
		op.Progress += "; waiting: " + r.Waiting
	}
	return op
}
