package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The paths of the routes that read the nodes' journals.
const (
	PathClientHistory  = "/api/v1/history/client"
	PathMessageHistory = "/api/v1/history/messages"
	PathRecentEvents   = "/api/v1/events/recent"
)

// ClientHistory returns one page of the timeline of f.Client. For the next page, set f.Cursor to NextCursor.
// Only an empty NextCursor marks the end: a page before it may be empty.
func (c *Client) ClientHistory(ctx context.Context, f view.HistoryFilter) (view.ClientHistory, error) {
	return decode[view.ClientHistory](c.Raw(ctx, http.MethodGet, PathClientHistory, historyQuery(&f), nil))
}

// MessageHistory returns one page of the publishes that f.Client and f.Topic select, with what became of each.
// It is paged like ClientHistory.
func (c *Client) MessageHistory(ctx context.Context, f view.HistoryFilter) (view.MessageHistory, error) {
	return decode[view.MessageHistory](c.Raw(ctx, http.MethodGet, PathMessageHistory, historyQuery(&f), nil))
}

// RecentEvents returns the newest events that f.Types, f.Client and f.Node select. If f has a time range or an
// order, it is paged like ClientHistory.
func (c *Client) RecentEvents(ctx context.Context, f view.HistoryFilter) (view.RecentEvents, error) {
	return decode[view.RecentEvents](c.Raw(ctx, http.MethodGet, PathRecentEvents, historyQuery(&f), nil))
}

// historyQuery encodes every field that is set, so that a route rejects a field that it does not support.
func historyQuery(f *view.HistoryFilter) url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		"client": f.Client, "topic": f.Topic, "type": strings.Join(f.Types, ","), "node": f.Node,
		"order": f.Order, "cursor": f.Cursor,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	for name, t := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !t.IsZero() {
			q.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	if f.Limit != 0 {
		q.Set("limit", strconv.Itoa(f.Limit))
	}
	if f.NoMessages {
		q.Set("messages", "false")
	}
	return q
}
