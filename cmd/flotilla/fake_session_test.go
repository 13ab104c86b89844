package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// AddSubscription refuses the client echo with the request, so that a script can see the options.
func (paperNode) AddSubscription(_ context.Context, id string, sub view.NewSubscription, _ string) (view.Subscribed, error) {
	if id == "echo" {
		raw, _ := json.Marshal(sub)
		return view.Subscribed{}, view.Refuse(view.CodeInvalid, "%s", raw)
	}
	return view.Subscribed{ClientID: id, Filter: sub.Filter, QoS: sub.QoS, Existed: sub.Filter == "old"}, paperSession(id)
}

func (paperNode) RemoveSubscription(_ context.Context, id, filter, _ string) (view.Unsubscribed, error) {
	return view.Unsubscribed{ClientID: id, Filter: filter}, paperSession(id)
}

func (paperNode) PurgeInbox(_ context.Context, id, _ string) (view.Purged, error) {
	return view.Purged{ClientID: id, Purged: 12, Remaining: 1}, paperSession(id)
}

func (paperNode) PurgeInboxMessage(_ context.Context, id string, seq uint64, _ string) (view.Purged, error) {
	return view.Purged{ClientID: id, Purged: 1, Remaining: seq}, paperSession(id)
}

// MatchSessions sorts by the depth of the queue, and knows no other field.
func (p paperNode) MatchSessions(ctx context.Context, q view.Query, sel view.Selection, _ view.SessionSelector) (view.Page[view.Session], error) {
	field := strings.TrimPrefix(sel.Sort, "-")
	if len(sel.Filters) > 0 {
		field, _, _ = strings.Cut(sel.Filters[0], "=")
	}
	if field != "inbox_depth" {
		return view.Page[view.Session]{}, view.Refuse(view.CodeInvalid, "sessions have no field %q", field)
	}
	page, err := p.Sessions(ctx, view.Query{Limit: 3}) // the deepest queue is first
	if sel.Sort == "inbox_depth" {
		slices.Reverse(page.Items)
	}
	page.Items = page.Items[:min(q.Limit, len(page.Items))]
	return page, err
}

func paperSession(id string) error {
	if id != "a" {
		return fmt.Errorf("session %q: %w", id, view.ErrNotFound)
	}
	return nil
}
