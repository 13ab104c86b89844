package api

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The interfaces in this file are optional: their routes respond with 501 if Options.Node does not implement them.
// All methods act on the tenant in ctx, validate their arguments, and return view.ErrNotFound for an unknown object.
// A page of messages is also bounded in bytes and in work, so it can be short or empty although another follows.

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
	// DelayedMessages lists the messages whose real topics match q.Filter.
	DelayedMessages(ctx context.Context, q view.Query) (view.Page[view.DelayedMessage], error)
	// CancelDelayed succeeds only if the message will never be published.
	CancelDelayed(ctx context.Context, id string) error
}

// QueueAdmin manages declared queues and the messages of shared subscriptions.
type QueueAdmin interface {
	// DeclareQueue returns when every node queues matching messages.
	DeclareQueue(ctx context.Context, in view.NewQueue) (view.Share, error)
	ChangeQueue(ctx context.Context, name, filter string, change view.QueueChange) (view.Share, error)
	QueueMessages(ctx context.Context, ref view.QueueRef, q view.Query) (view.Page[view.QueueMessage], error)
	RemoveQueueMessage(ctx context.Context, ref view.QueueRef, id string) error
	PurgeQueue(ctx context.Context, ref view.QueueRef) (view.QueueResult, error)
	// RetryDeadLetters moves one dead letter back into the queue, or all of them if id is empty.
	RetryDeadLetters(ctx context.Context, name, filter, id string) (view.QueueResult, error)
}

// BackfillAdmin manages backfills.
type BackfillAdmin interface {
	StartBackfill(ctx context.Context, stream string, req view.BackfillRequest) (view.Backfill, error)
	// Backfills lists the newest first.
	Backfills(ctx context.Context) ([]view.Backfill, error)
	Backfill(ctx context.Context, id string) (view.Backfill, error)
	CancelBackfill(ctx context.Context, id string) (view.Backfill, error)
}
