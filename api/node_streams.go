package api

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The methods in this file act on the tenant in ctx, validate their arguments, and return view.ErrNotFound for an
// unknown object. A page of messages is also bounded in bytes and in work, so it can be short or empty although
// another follows.

// StreamAdmin manages streams.
type StreamAdmin interface {
	// CreateStream returns when every node stores matching messages in the stream.
	CreateStream(ctx context.Context, in view.NewStream) (view.Stream, error)
	StreamList(ctx context.Context, q view.Query) (view.Page[view.Stream], error)
	StreamOf(ctx context.Context, name string) (view.Stream, error)
	ChangeStream(ctx context.Context, name string, change view.StreamChange) (view.Stream, error)
	DeleteStream(ctx context.Context, name string) error
	// StreamMessages reads the messages in a range whose topics match q.Filter, oldest first.
	StreamMessages(ctx context.Context, name string, r view.TimeRange, q view.Query) (view.Page[view.StreamMessage], error)
}

// DelayedAdmin manages delayed messages.
type DelayedAdmin interface {
	SelectDelayed(ctx context.Context, sel view.DelayedSelector, q view.Query) (view.Page[view.DelayedMessage], error)
	// CancelDelayed succeeds only if the message will never be published.
	CancelDelayed(ctx context.Context, id string) error
	// CancelSelectedDelayed does a bounded part of the work. after is empty, or the NextCursor of the previous part.
	CancelSelectedDelayed(ctx context.Context, sel view.DelayedSelector, after string, dryRun bool) (view.CancelledDelayed, error)
}

// QueueAdmin manages shared subscriptions, which include declared queues and consumer groups, and their messages.
type QueueAdmin interface {
	// Shares come in the order of shard, then filter.
	Shares(ctx context.Context, q view.Query) (view.Page[view.Share], error)
	// EndShare drops the queue of a share that has no members.
	EndShare(ctx context.Context, name, filter string) error
	// DeclareQueue returns when every node queues matching messages.
	DeclareQueue(ctx context.Context, in view.NewQueue) (view.Share, error)
	ChangeQueue(ctx context.Context, name, filter string, change view.QueueChange) (view.Share, error)
	PauseQueue(ctx context.Context, name, filter string, paused bool) error
	// RewindGroup returns when all partitions of the group have moved.
	RewindGroup(ctx context.Context, name, filter, to string) (view.Share, error)
	QueueBacklog(ctx context.Context, share *view.Share, q view.HistoryQuery) (view.QueueBacklog, error)
	QueueMessages(ctx context.Context, ref view.QueueRef, q view.Query) (view.Page[view.QueueMessage], error)
	RemoveQueueMessage(ctx context.Context, ref view.QueueRef, id string) error
	PurgeQueue(ctx context.Context, ref view.QueueRef) (view.QueueResult, error)
	// RetryDeadLetters moves one dead letter back into the queue, or all of them if id is empty.
	RetryDeadLetters(ctx context.Context, name, filter, id string) (view.QueueResult, error)
	// RetryNow ends the retry delays, and counts the jobs that had one.
	RetryNow(ctx context.Context, name, filter string) (view.QueueResult, error)
}

// BackfillAdmin manages backfills.
type BackfillAdmin interface {
	StartBackfill(ctx context.Context, stream string, req view.BackfillRequest) (view.Backfill, error)
	// Backfills lists the newest first.
	Backfills(ctx context.Context) ([]view.Backfill, error)
	Backfill(ctx context.Context, id string) (view.Backfill, error)
	CancelBackfill(ctx context.Context, id string) (view.Backfill, error)
}
