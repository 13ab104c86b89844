package admin

import (
	"context"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Subscriptions lists the subscriptions that a query selects, in the order of shard, then client id, then
// filter. Shards page by session. So a position has two parts, as in "12|<position>": the number of
// subscriptions to skip, and the position in the list of sessions.
func (ad *Admin) Subscriptions(ctx context.Context, q view.Query) (view.Page[view.Subscription], error) {
	page := view.Page[view.Subscription]{Count: -1}
	if err := ad.health.CaughtUpFor(q.Stale); err != nil {
		return page, err
	}
	if q.Client == "" && q.Filter == "" && q.Match == "" {
		page.Count = ad.counts(ctx).Subscriptions
	}
	sessions := q.Limit
	if q.Filter != "" || q.Match != "" { // few may match, and each read costs a quorum round
		sessions = max(sessions, scanChunk)
	}
	err := subscriptionPage(&page, q, func(after string) ([]view.Subscription, string, error) {
		return ad.subscriptionsFrom(ctx, q.Client, view.Query{After: after, Limit: sessions, Stale: q.Stale})
	})
	return page, err
}

// subscriptionPage fills a page from lists that have the subscriptions of several sessions each.
func subscriptionPage(page *view.Page[view.Subscription], q view.Query, list func(after string) ([]view.Subscription, string, error)) error {
	skip, after := splitSkip(q.After)
	for {
		items, next, err := list(after)
		if err != nil {
			return err
		}
		for i, s := range items {
			if i < skip || !selectsSubscription(&q, &s) {
				continue
			}
			if len(page.Items) == q.Limit {
				page.Next = strconv.Itoa(i) + "|" + after
				return nil
			}
			page.Items = append(page.Items, s)
		}
		if next == "" {
			return nil
		}
		// A smaller limit than in the last call gives fewer sessions, so skip may reach into the next list.
		skip, after = max(0, skip-len(items)), next
		if len(page.Items) == q.Limit {
			page.Next = "0|" + next
			return nil
		}
	}
}

func splitSkip(position string) (skip int, after string) {
	n, after, ok := strings.Cut(position, "|")
	skip, err := strconv.Atoi(n)
	if !ok || err != nil {
		return 0, ""
	}
	return skip, after
}

func selectsSubscription(q *view.Query, s *view.Subscription) bool {
	if q.Filter != "" && s.Filter != q.Filter {
		return false
	}
	if q.Match == "" {
		return true
	}
	_, inner, _, err := router.SplitShare(s.Filter)
	return err == nil && router.Matches(inner, []byte(q.Match))
}

// subscriptionsFrom lists the subscriptions of one client. For clientID "" it lists those of up to o.Limit
// sessions.
func (ad *Admin) subscriptionsFrom(ctx context.Context, clientID string, o view.Query) (items []view.Subscription, next string, err error) {
	if clientID != "" {
		p, err := ad.sessionsOf(ctx, sessionQuery{ID: clientID, Subs: true, Stale: o.Stale})
		if err != nil || len(p.Subs) == 0 {
			return nil, "", err
		}
		return p.Subs[0], "", nil
	}
	count, full := 0, false
	err = ad.walkSessions(ctx, o, true, func(p *sessionPage, i int, position string) bool {
		if count == o.Limit {
			full = true
			return false
		}
		count++
		items, next = append(items, p.Subs[i]...), position
		return true
	})
	if !full {
		next = ""
	}
	return items, next, err
}
