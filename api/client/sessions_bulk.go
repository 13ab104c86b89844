package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// SessionQuery returns the query parameters of PathSessions for a selector.
func SessionQuery(sel view.SessionSelector) url.Values {
	q := params("client", sel.Client, "user", sel.User)
	if sel.OfflineS != 0 {
		q.Set("offline_s", strconv.FormatUint(uint64(sel.OfflineS), 10))
	}
	return q
}

// MatchSessions lists the sessions that match a selector.
func (c *Client) MatchSessions(ctx context.Context, sel view.SessionSelector, o ListOptions) (List[Session], error) {
	return listOf[Session](ctx, c, PathSessions, o, SessionQuery(sel))
}

// RemoveSessions deletes the offline sessions that match a selector, which must not be empty. With dryRun it only
// counts them. It sends as many requests as that takes, and between them passes the sums to progress, which may be
// nil. After an error, the sums are lower bounds, and the call can be repeated.
func (c *Client) RemoveSessions(ctx context.Context, sel view.SessionSelector, dryRun bool,
	progress func(view.RemovedSessions),
) (view.RemovedSessions, error) {
	q, sum := SessionQuery(sel), view.RemovedSessions{DryRun: dryRun}
	q.Set("dry_run", strconv.FormatBool(dryRun))
	for {
		step, err := call[view.RemovedSessions](ctx, c, http.MethodDelete, PathSessions, q, nil)
		if sum.Add(step); err != nil || step.NextCursor == "" {
			return sum, err
		}
		if progress != nil {
			progress(sum)
		}
		q.Set("cursor", step.NextCursor)
	}
}
