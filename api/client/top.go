package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PathTop is the path of the noisy clients, busy topics and slow consumers.
const PathTop = "/api/v1/top"

// Top returns up to limit noisy clients, busy topics and slow consumers. by is view.TopByMessages or
// view.TopByBytes. Zero values select the server's defaults.
func (c *Client) Top(ctx context.Context, limit int, by string) (view.Top, error) {
	q := url.Values{}
	if limit != 0 {
		q.Set("limit", strconv.Itoa(limit))
	}
	if by != "" {
		q.Set("by", by)
	}
	return decode[view.Top](c.Raw(ctx, http.MethodGet, PathTop, q, nil))
}

// SelectClients returns the first limit clients of a sorted and filtered list, or all of them if limit is 0.
// The list names the nodes that did not answer.
func (c *Client) SelectClients(ctx context.Context, sel view.Selection, limit int) (view.List[view.ClientInfo], error) {
	return selectList[view.ClientInfo](ctx, c, PathClients, sel, limit)
}

// SelectSessions returns the first limit sessions of a sorted and filtered list, or all of them if limit is 0.
func (c *Client) SelectSessions(ctx context.Context, sel view.Selection, limit int) (view.List[view.Session], error) {
	return selectList[view.Session](ctx, c, PathSessions, sel, limit)
}

func selectList[T any](ctx context.Context, c *Client, path string, sel view.Selection, limit int) (view.List[T], error) {
	q := url.Values{"filter": sel.Filters}
	if sel.Sort != "" {
		q.Set("sort", sel.Sort)
	}
	if sel.Text != "" {
		q.Set("text", sel.Text)
	}
	raw, err := c.All(ctx, path, q, limit)
	if err != nil {
		return view.List[T]{}, err
	}
	items, err := Items[T](raw)
	return view.List[T]{Items: items, Meta: raw.Meta, Missing: raw.Missing}, err
}
