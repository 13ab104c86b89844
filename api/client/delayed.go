package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// DelayedQuery returns the query parameters of PathDelayed for a selector.
func DelayedQuery(sel view.DelayedSelector) url.Values {
	return params("filter", sel.Filter, "client", sel.ClientID, "user", sel.Username, "message_id", sel.MessageID)
}

// SelectDelayed lists the delayed messages that match a selector.
func (c *Client) SelectDelayed(ctx context.Context, sel view.DelayedSelector, o ListOptions) (List[view.DelayedMessage], error) {
	o.Stale = false // only leaders serve this list
	return listOf[view.DelayedMessage](ctx, c, PathDelayed, o, DelayedQuery(sel))
}

// CancelSelectedDelayed cancels the delayed messages that match a selector, which must not be empty, and returns their
// number. With dryRun it only counts them. It sends as many requests as that takes. After an error, the number is a
// lower bound, and the call can be repeated.
func (c *Client) CancelSelectedDelayed(ctx context.Context, sel view.DelayedSelector, dryRun bool) (view.CancelledDelayed, error) {
	q, sum := DelayedQuery(sel), view.CancelledDelayed{DryRun: dryRun}
	q.Set("dry_run", strconv.FormatBool(dryRun))
	for {
		step, err := call[view.CancelledDelayed](ctx, c, http.MethodDelete, PathDelayed, q, nil)
		if sum.Count += step.Count; err != nil || step.NextCursor == "" {
			return sum, err
		}
		q.Set("cursor", step.NextCursor)
	}
}
