package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Shares lists shared subscriptions in the order of shard, then tenant and filter. The cluster has no index
// of names: pages are read until there are enough that match q.Name and q.Filter.
func (ad *Admin) Shares(ctx context.Context, q view.Query) (view.Page[view.Share], error) {
	page := view.Page[view.Share]{Count: -1}
	if err := ad.health.CaughtUpFor(q.Stale); err != nil {
		return page, err
	}
	if q.Name == "" && q.Filter == "" {
		page.Count = ad.counts(ctx).Shares
	}
	after := q.After
	for {
		items, next, err := ad.sharesFrom(ctx, after, q.Limit-len(page.Items))
		if err != nil {
			return page, err
		}
		for _, s := range items {
			if (q.Name == "" || s.Name == q.Name) && (q.Filter == "" || s.Filter == q.Filter) {
				if err := ad.addPartitions(ctx, &s); err != nil {
					return page, err
				}
				page.Items = append(page.Items, s)
			}
		}
		if next == "" || len(page.Items) == q.Limit {
			page.Next = next
			ad.measureGroups(ctx, page.Items...)
			return page, nil
		}
		after = next
	}
}

// sharesFrom lists up to limit shares. Shards without a replica here are asked of their leaders. next is the
// position to go on from, "" at the end.
func (ad *Admin) sharesFrom(ctx context.Context, after string, limit int) (items []view.Share, next string, err error) {
	from, cursor := splitPosition(after)
	own := view.TenantOf(ctx) + "\x00"                                      // begins the cursors of the tenant's shares
	for shard := max(from, 1); shard <= ad.groups.RoutedShards(); shard++ { // a split may add shards meanwhile
		if shard != from || !strings.HasPrefix(cursor, own) {
			cursor = own
		}
		for more := true; more; {
			var page *report.SharePage
			err := ad.groups.Read(ctx, func(routing *group.Routing) (err error) {
				page, err = ad.sharesOf(ctx, routing, shard, cursor, min(limit-len(items)+1, report.SharePageMax))
				return err
			})
			if err != nil {
				return nil, "", fmt.Errorf("list the shared subscriptions of shard %d: %w", shard, err)
			}
			for i := range page.Items {
				if !strings.HasPrefix(page.Cursors[i], own) {
					page.More = false
					break
				}
				cursor = page.Cursors[i]
				if _, p := router.CutPartition(cursor[len(own):]); p.Index > 0 { // listed with its home
					continue
				}
				if len(items) == limit {
					return items, next, nil
				}
				items = append(items, page.Items[i])
				next = joinPosition(shard, cursor)
			}
			more = page.More && len(page.Items) > 0
		}
	}
	return items, "", nil
}

func (ad *Admin) sharesOf(ctx context.Context, routing *group.Routing, shard uint32, after string, limit int) (*report.SharePage, error) {
	page := new(report.SharePage)
	here, err := routing.Local(shard, func(r *group.Replica) error {
		return ad.lists.run(ctx, func() { page = ad.localShares(r, after, limit) })
	})
	if here {
		return page, err
	}
	leader := ad.groups.LeaderOf(shard)
	if leader == "" || leader == ad.NodeID {
		return nil, local.ErrNoLeader
	}
	resp, err := routing.Ask(ctx, leader, shard, wire.AskShares, wire.Uint(wire.Bytes(wire.Uint(nil, uint64(shard)), after), uint64(limit)))
	if err != nil {
		ad.groups.Hint(shard, "")
		return nil, err
	}
	if err := json.Unmarshal(resp, page); err != nil || len(page.Cursors) != len(page.Items) {
		return nil, wire.ErrMalformed
	}
	return page, nil
}

func (ad *Admin) answerShares(ctx context.Context, d *wire.Dec) ([]byte, error) {
	shard, after, limit := uint32(d.Uint()), d.String(), int(d.Uint())
	if err := d.Err(); err != nil {
		return nil, err
	}
	r := ad.groups.ServingReplica(shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	done, err := ad.lists.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	return json.Marshal(ad.localShares(r, after, min(limit, report.SharePageMax)))
}

// localShares reads a replica, and turns the times of its group into dates.
func (ad *Admin) localShares(r *group.Replica, after string, limit int) *report.SharePage {
	page := report.Shares(r.State, r.ID, after, limit)
	for i := range page.Items {
		if s := &page.Items[i]; s.ExpiresAt != nil {
			s.ExpiresAt = dateOf(s.ExpiresAt.UnixMilli(), r.Now(), ad.Now())
		}
	}
	return page
}
