package client

import (
	"context"
	"maps"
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
	PathDropHistory    = "/api/v1/history/drops"
	PathRecentEvents   = "/api/v1/events/recent"
)

// ClientHistory returns one page of the timeline of f.Client. For the next page, set f.Cursor to NextCursor.
// Only an empty NextCursor marks the end: a page before it may be empty. Topic, Types and Node do not apply.
func (c *Client) ClientHistory(ctx context.Context, f view.HistoryFilter) (view.ClientHistory, error) {
	q := historyQuery(&f, nil)
	if f.NoMessages {
		q.Set("messages", "false")
	}
	return decode[view.ClientHistory](c.Raw(ctx, http.MethodGet, PathClientHistory, q, nil))
}

// MessageHistory returns one page of the publishes that f.Client and f.Topic select, with what became of each.
// It is paged like ClientHistory. NoMessages, Types and Node do not apply.
func (c *Client) MessageHistory(ctx context.Context, f view.HistoryFilter) (view.MessageHistory, error) {
	q := historyQuery(&f, map[string]string{"topic": f.Topic})
	return decode[view.MessageHistory](c.Raw(ctx, http.MethodGet, PathMessageHistory, q, nil))
}

// RecentEvents returns the newest events that f.Types, f.Client and f.Node select. If f has a time range or an
// order, it is paged like ClientHistory. Topic and NoMessages do not apply.
func (c *Client) RecentEvents(ctx context.Context, f view.HistoryFilter) (view.RecentEvents, error) {
	q := historyQuery(&f, map[string]string{"type": strings.Join(f.Types, ","), "node": f.Node})
	return decode[view.RecentEvents](c.Raw(ctx, http.MethodGet, PathRecentEvents, q, nil))
}

// DropHistory returns the clients and queues that lost the most messages.
func (c *Client) DropHistory(ctx context.Context, f view.DropFilter) (view.DropHistory, error) {
	q := historyQuery(&view.HistoryFilter{Client: f.Client, Since: f.Since, Until: f.Until, Limit: f.Limit},
		map[string]string{"share": f.Share, "reason": f.Reason, "node": f.Node})
	return decode[view.DropHistory](c.Raw(ctx, http.MethodGet, PathDropHistory, q, nil))
}

// historyQuery encodes the fields that apply to all routes, and the parameters of one route.
func historyQuery(f *view.HistoryFilter, own map[string]string) url.Values {
	q, params := url.Values{}, map[string]string{"client": f.Client, "order": f.Order, "cursor": f.Cursor}
	maps.Copy(params, own)
	for name, value := range params {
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
	return q
}
