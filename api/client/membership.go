package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// Paths of what changes the membership.
const (
	PathOperations = "/api/v1/operations"
	PathJoinTokens = "/api/v1/join-tokens"
)

// Drain sends a node's clients and leaderships away, rate clients a second; 0 is what the node was started
// with.
func (c *Client) Drain(ctx context.Context, node string, rate int, dryRun bool) (Operation, error) {
	q := url.Values{"dry_run": {strconv.FormatBool(dryRun)}}
	if rate > 0 {
		q.Set("rate", strconv.Itoa(rate))
	}
	return decode[Operation](c.Raw(ctx, http.MethodPost, One(PathNodes, node)+"/drain", q, nil))
}

// Remove takes a node out for good; with may name the one that takes over.
func (c *Client) Remove(ctx context.Context, node, with string, dryRun bool) (Operation, error) {
	path := One(PathNodes, node)
	if with != "" {
		return call[Operation](ctx, c, http.MethodPost, One(path+"/replace", with), dry(dryRun), nil)
	}
	return call[Operation](ctx, c, http.MethodDelete, path, dry(dryRun), nil)
}

// Operation asks for one operation.
func (c *Client) Operation(ctx context.Context, id string) (Operation, error) {
	return get[Operation](ctx, c, One(PathOperations, id))
}

func dry(run bool) url.Values {
	if run {
		return url.Values{"dry_run": {"true"}}
	}
	return nil
}
