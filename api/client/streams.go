package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Paths of the streams, the backfills and the delayed messages.
const (
	PathStreams   = "/api/v1/streams"
	PathBackfills = "/api/v1/backfills"
	PathDelayed   = "/api/v1/delayed"
)

// CreateStream creates a stream, and returns when every node stores matching messages in it.
func (c *Client) CreateStream(ctx context.Context, in view.NewStream) (view.Stream, error) {
	return call[view.Stream](ctx, c, http.MethodPost, PathStreams, nil, in)
}

// Streams lists the streams.
func (c *Client) Streams(ctx context.Context, o ListOptions) (List[view.Stream], error) {
	o.Stale = false // only leaders serve this list
	return listOf[view.Stream](ctx, c, PathStreams, o, nil)
}

// Stream returns a stream with its partitions.
func (c *Client) Stream(ctx context.Context, name string) (view.Stream, error) {
	return get[view.Stream](ctx, c, One(PathStreams, name))
}

// ChangeStream changes the retention or deduplication of a stream. A lower limit deletes the messages beyond it.
func (c *Client) ChangeStream(ctx context.Context, name string, change view.StreamChange) (view.Stream, error) {
	return call[view.Stream](ctx, c, http.MethodPatch, One(PathStreams, name), nil, change)
}

// DeleteStream deletes a stream and its messages.
func (c *Client) DeleteStream(ctx context.Context, name string) error {
	return c.do(ctx, http.MethodDelete, One(PathStreams, name), nil, nil)
}

// StreamQuery selects messages of a stream. Empty fields select all.
type StreamQuery struct {
	// Filter is a topic filter.
	Filter string
	view.TimeRange
}

// Values returns the parameters of the request.
func (s StreamQuery) Values() url.Values {
	q := params("filter", s.Filter)
	for name, t := range map[string]time.Time{"since": s.From, "until": s.To} {
		if !t.IsZero() {
			q.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	return q
}

// StreamMessages reads messages of a stream, oldest first. Set o.Limit unless all of them fit in memory.
func (c *Client) StreamMessages(ctx context.Context, name string, q StreamQuery, o ListOptions) (List[view.StreamMessage], error) {
	o.Stale = false // only leaders serve this list
	return listOf[view.StreamMessage](ctx, c, One(PathStreams, name)+"/messages", o, q.Values())
}

// StartBackfill starts to replay a time range of a stream into a shared subscription. Follow it with Backfill.
func (c *Client) StartBackfill(ctx context.Context, stream string, req view.BackfillRequest) (view.Backfill, error) {
	return call[view.Backfill](ctx, c, http.MethodPost, One(PathStreams, stream)+"/backfill", nil, req)
}

// Backfills lists the backfills, newest first.
func (c *Client) Backfills(ctx context.Context) ([]view.Backfill, error) {
	return itemsOf[view.Backfill](ctx, c, PathBackfills, nil)
}

// Backfill returns the progress of a backfill.
func (c *Client) Backfill(ctx context.Context, id string) (view.Backfill, error) {
	return get[view.Backfill](ctx, c, One(PathBackfills, id))
}

// CancelBackfill stops a backfill. One that has finished keeps its state.
func (c *Client) CancelBackfill(ctx context.Context, id string) (view.Backfill, error) {
	return call[view.Backfill](ctx, c, http.MethodDelete, One(PathBackfills, id), nil, nil)
}

// DelayedMessages lists the delayed messages whose real topics match a filter, or all if it is empty.
func (c *Client) DelayedMessages(ctx context.Context, filter string, o ListOptions) (List[view.DelayedMessage], error) {
	o.Stale = false // only leaders serve this list
	return listOf[view.DelayedMessage](ctx, c, PathDelayed, o, params("filter", filter))
}

// CancelDelayed removes a delayed message. It succeeds only if the message will never be published.
func (c *Client) CancelDelayed(ctx context.Context, id string) error {
	return c.do(ctx, http.MethodDelete, One(PathDelayed, id), nil, nil)
}
