package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// A request that waits for a final state reads its replica again after a pause, which doubles between these two.
	firstReceiptPoll, lastReceiptPoll = 2 * time.Millisecond, 200 * time.Millisecond
	// receiptTimeout bounds one read.
	receiptTimeout = 10 * time.Second
)

// receiptsQuestion asks a shard for the receipts of a client, from an ID on.
type receiptsQuestion struct {
	Shard  uint32             `json:"shard"`
	Client command.SessionKey `json:"client"`
	From   string             `json:"from"`
	Limit  int                `json:"limit"`
	Stale  bool               `json:"stale,omitempty"`
}

// Receipt reads a receipt linearizably. It waits up to wait for a final state.
func (ad *Admin) Receipt(ctx context.Context, client, id string, wait time.Duration) (view.Receipt, error) {
	if err := ad.checkCommandName(client, id); err != nil {
		return view.Receipt{}, err
	}
	q := receiptsQuestion{Client: sessionKey(view.TenantOf(ctx), client), From: id, Limit: 1}
	r, err := ad.oneReceipt(ctx, q)
	if err != nil || r.State != view.CommandPending || wait <= 0 {
		return r, err
	}
	poll := q
	poll.Stale = true // a final state never changes, so any replica that has one is right
	deadline := time.Now().Add(wait)
	for pause := firstReceiptPoll; time.Now().Before(deadline) && ad.Ctx.Err() == nil; pause = min(2*pause, lastReceiptPoll) {
		if err := local.Sleep(ctx, min(pause, time.Until(deadline))); err != nil {
			return view.Receipt{}, err
		}
		if now, err := ad.oneReceipt(ctx, poll); err == nil && now.State != view.CommandPending && now.CreatedAt.Equal(r.CreatedAt) {
			return now, nil
		}
	}
	return ad.oneReceipt(ctx, q)
}

func (ad *Admin) oneReceipt(ctx context.Context, q receiptsQuestion) (view.Receipt, error) {
	list, err := ad.receiptsOf(ctx, q)
	switch {
	case err != nil:
		return view.Receipt{}, err
	case len(list) == 0 || list[0].ID != q.From:
		return view.Receipt{}, fmt.Errorf("command %q of client %q: %w", q.From, q.Client.ClientID, view.ErrNotFound)
	}
	return list[0], nil
}

// Receipts lists the receipts of a client in the order of their IDs.
func (ad *Admin) Receipts(ctx context.Context, client string, q view.Query) (view.Page[view.Receipt], error) {
	page := view.Page[view.Receipt]{Count: -1}
	if ad.groups.View().FeatureLevel < local.FeatureCommands {
		return page, nil
	}
	list, err := ad.receiptsOf(ctx, receiptsQuestion{Client: sessionKey(view.TenantOf(ctx), client), From: q.After, Limit: q.Limit + 1, Stale: q.Stale})
	if page.Items = list; len(list) > q.Limit {
		page.Items, page.Next = list[:q.Limit], list[q.Limit].ID
	}
	return page, err
}

// receiptsOf asks the local replica of the client's shard, or else its leader. It waits through a split.
func (ad *Admin) receiptsOf(ctx context.Context, q receiptsQuestion) (list []view.Receipt, err error) {
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	err = ad.groups.Read(ctx, func(routing *group.Routing) error {
		q.Shard = routing.SessionShard(q.Client)
		here, err := routing.Local(q.Shard, func(r *group.Replica) (err error) {
			list, err = ad.localReceipts(ctx, r, &q)
			return err
		})
		if here {
			return err
		}
		raw, err := json.Marshal(q)
		if err == nil {
			raw, err = routing.AskLeader(ctx, q.Shard, wire.AskReceipts, raw)
		}
		if err != nil {
			return err
		}
		remote, err := ask.Decode[[]view.Receipt](raw)
		if err == nil {
			list = *remote
		}
		return err
	})
	return list, err
}

func (ad *Admin) answerReceipts(ctx context.Context, q receiptsQuestion) ([]view.Receipt, error) {
	r := ad.groups.ServingReplica(q.Shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	return ad.localReceipts(ctx, r, &q)
}

func (ad *Admin) localReceipts(ctx context.Context, r *group.Replica, q *receiptsQuestion) ([]view.Receipt, error) {
	if err := ad.awaitRead(ctx, r, q.Stale); err != nil {
		return nil, err
	}
	if _, _, _, restoring := r.State.Restoring(); restoring { // a missing receipt would read as a command that was never queued
		return nil, fmt.Errorf("a restore is running: %w", view.ErrNotCaughtUp)
	}
	return receiptViews(q.Client.ClientID, r.State.Receipts(q.Client, q.From, q.Limit)), nil
}

func receiptViews(client string, list []state.NamedReceipt) []view.Receipt {
	out := make([]view.Receipt, len(list))
	for i := range list {
		out[i] = receiptView(client, list[i].ID, &list[i].Receipt)
	}
	return out
}

func receiptView(client, id string, r *command.Receipt) view.Receipt {
	out := view.Receipt{
		Client: client, ID: id, Topic: r.Topic, State: r.State.String(), Reason: r.Reason,
		CreatedAt: time.UnixMilli(r.CreatedAt).UTC(), ExpiresAt: report.Time(r.ExpiresAt), EndedAt: report.Time(r.EndedAt),
	}
	if r.State == command.Delivered {
		out.ReasonCode = new(r.Code)
	}
	return out
}
