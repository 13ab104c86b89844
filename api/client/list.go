package client

import (
	"context"
	"maps"
	"net/url"
)

// ListOptions select a part of a list. The zero value reads all of it, in as many requests as that takes.
type ListOptions struct {
	// Limit is the maximum number of items, or 0 for all.
	Limit int
	// Cursor continues a list. It is Meta.NextCursor of the previous result.
	Cursor string
	// Stale lets the node respond from its own state, without a quorum.
	Stale bool
}

// listOf joins the pages of a list and decodes its items. filters may be nil.
func listOf[T any](ctx context.Context, c *Client, path string, o ListOptions, filters url.Values) (List[T], error) {
	q := params("cursor", o.Cursor)
	maps.Copy(q, filters)
	if o.Stale {
		q.Set("consistency", "stale")
	}
	raw, err := c.All(ctx, path, q, o.Limit)
	if err != nil {
		return List[T]{}, err
	}
	items, err := Items[T](raw)
	return List[T]{Items: items, Meta: raw.Meta, Missing: raw.Missing, Expired: raw.Expired}, err
}

// itemsOf returns all items of a short list.
func itemsOf[T any](ctx context.Context, c *Client, path string, filters url.Values) ([]T, error) {
	list, err := listOf[T](ctx, c, path, ListOptions{}, filters)
	return list.Items, err
}

// call sends a request and decodes its response. in may be nil.
func call[T any](ctx context.Context, c *Client, method, path string, q url.Values, in any) (T, error) {
	return decode[T](c.Raw(ctx, method, path, q, in))
}

// do sends a request whose response has no content.
func (c *Client) do(ctx context.Context, method, path string, q url.Values, in any) error {
	_, err := c.Raw(ctx, method, path, q, in)
	return err
}

// params makes a query of pairs of names and values. It omits empty values.
func params(pairs ...string) url.Values {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	return q
}
