package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// DeclareQueue creates a shared subscription that exists without members. DeleteShare deletes it.
func (c *Client) DeclareQueue(ctx context.Context, in view.NewQueue) (Share, error) {
	return call[Share](ctx, c, http.MethodPost, PathShares, nil, in)
}

// ChangeQueue changes the options of a declared queue. Here and in the other methods for queues, the filter may
// be empty if the name is unique.
func (c *Client) ChangeQueue(ctx context.Context, name, filter string, change view.QueueChange) (Share, error) {
	return call[Share](ctx, c, http.MethodPatch, One(PathShares, name), params("filter", filter), change)
}

// RewindGroup moves a consumer group to another place in its stream, and drops the messages that wait in its queue.
// view.GroupRewind describes the values of to.
func (c *Client) RewindGroup(ctx context.Context, name, filter, to string) (Share, error) {
	return call[Share](ctx, c, http.MethodPost, One(PathShares, name)+"/rewind", params("filter", filter), view.GroupRewind{To: to})
}

// QueueMessages lists the queued messages or the dead letters of a shared subscription.
func (c *Client) QueueMessages(ctx context.Context, ref view.QueueRef, o ListOptions) (List[view.QueueMessage], error) {
	path, q := queueTarget(ref)
	o.Stale = false // this list always needs a quorum
	return listOf[view.QueueMessage](ctx, c, path, o, q)
}

// RemoveQueueMessage drops one queued message or dead letter.
func (c *Client) RemoveQueueMessage(ctx context.Context, ref view.QueueRef, id string) error {
	path, q := queueTarget(ref)
	return c.do(ctx, http.MethodDelete, One(path, id), q, nil)
}

// PurgeQueue drops the queued messages or the dead letters. It repeats the request while that makes progress.
// After an error, the result counts the messages of the earlier requests.
func (c *Client) PurgeQueue(ctx context.Context, ref view.QueueRef) (view.QueueResult, error) {
	path, q := queueTarget(ref)
	return c.repeatWhileMore(ctx, http.MethodDelete, path, q)
}

// RetryDeadLetter moves one dead letter back into its queue.
func (c *Client) RetryDeadLetter(ctx context.Context, name, filter, id string) (view.QueueResult, error) {
	return call[view.QueueResult](ctx, c, http.MethodPost, One(One(PathShares, name)+"/retry", id), params("filter", filter), nil)
}

// RetryDeadLetters moves all dead letters back into their queue. It repeats the request as PurgeQueue does.
func (c *Client) RetryDeadLetters(ctx context.Context, name, filter string) (view.QueueResult, error) {
	return c.repeatWhileMore(ctx, http.MethodPost, One(PathShares, name)+"/retry", params("filter", filter))
}

// PauseQueue stops the assignment of a declared queue's jobs.
func (c *Client) PauseQueue(ctx context.Context, name, filter string) error {
	return c.do(ctx, http.MethodPost, One(PathShares, name)+"/pause", params("filter", filter), nil)
}

// ResumeQueue undoes PauseQueue.
func (c *Client) ResumeQueue(ctx context.Context, name, filter string) error {
	return c.do(ctx, http.MethodPost, One(PathShares, name)+"/resume", params("filter", filter), nil)
}

// RetryNow ends the retry delays of a declared queue.
func (c *Client) RetryNow(ctx context.Context, name, filter string) (view.QueueResult, error) {
	return call[view.QueueResult](ctx, c, http.MethodPost, One(PathShares, name)+"/retry-now", params("filter", filter), nil)
}

func queueTarget(ref view.QueueRef) (string, url.Values) {
	q := params("filter", ref.Filter)
	if ref.Dead {
		q.Set("dead", "true")
	}
	return One(PathShares, ref.Name) + "/messages", q
}

func (c *Client) repeatWhileMore(ctx context.Context, method, path string, q url.Values) (total view.QueueResult, _ error) {
	for {
		part, err := call[view.QueueResult](ctx, c, method, path, q, nil)
		if err != nil {
			return total, err
		}
		more := part.More && part.Messages > 0
		part.Messages += total.Messages
		if total = part; !more {
			return total, nil
		}
	}
}

// QueueBacklog returns the past backlog of a shared subscription. span is 10m, 1h or 24h, or empty for 1h.
func (c *Client) QueueBacklog(ctx context.Context, name, filter, span string) (view.QueueBacklog, error) {
	q := url.Values{"filter": {filter}, "span": {cmp.Or(span, "1h")}}
	return decode[view.QueueBacklog](c.Raw(ctx, http.MethodGet, One(PathShares, name)+"/backlog", q, nil))
}
