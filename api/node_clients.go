package api

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The methods in this file that find or remove one object return false if there is none.

// ClientAdmin lists and disconnects the connected clients.
type ClientAdmin interface {
	// ClientList has the connected clients in the order of node, then client id.
	ClientList(ctx context.Context, q view.Query) (view.Page[view.ClientInfo], error)
	// SelectClients sorts and filters. Unlike ClientList, it skips the nodes that do not respond, and names them.
	SelectClients(ctx context.Context, q view.Query, sel view.Selection) (view.Page[view.ClientInfo], error)
	ClientOf(ctx context.Context, id string) (view.ClientInfo, bool, error)
	// KickClient closes the connection of a client, wherever it is, with a reason code of DISCONNECT. false:
	// there is none.
	KickClient(ctx context.Context, id string, reasonCode byte) (node string, ok bool, err error)
	// KickClients disconnects many clients, as an operation.
	KickClients(ctx context.Context, req view.KickClients, dryRun bool) (view.Operation, error)
	// RebalanceClients spreads the clients over the gateways, as an operation.
	RebalanceClients(ctx context.Context, req view.RebalanceClients, dryRun bool) (view.Operation, error)
}

// SessionAdmin lists sessions, and changes them on behalf of their clients. A change returns after its commit. by
// names the caller, for the client's history.
type SessionAdmin interface {
	// Sessions come in the order of shard, then client id. Details are filled for a single one.
	Sessions(ctx context.Context, q view.Query) (view.Page[view.Session], error)
	// MatchSessions sorts and filters, so it reads all shards for each page.
	MatchSessions(ctx context.Context, q view.Query, sel view.Selection, match view.SessionSelector) (view.Page[view.Session], error)
	Session(ctx context.Context, id string, stale bool) (view.Session, bool, error)
	// EndSession ends a session for good. false: there is none.
	EndSession(ctx context.Context, id string) (bool, error)
	// RemoveSessions does a bounded part of the work. after is empty, or the NextCursor of the previous part.
	RemoveSessions(ctx context.Context, match view.SessionSelector, after string, dryRun bool) (view.RemovedSessions, error)
	// Subscriptions come in the order of shard, then client id, then filter.
	Subscriptions(ctx context.Context, q view.Query) (view.Page[view.Subscription], error)
	// AddSubscription adds or replaces a subscription, and waits until it is in effect on every node.
	AddSubscription(ctx context.Context, clientID string, sub view.NewSubscription, by string) (view.Subscribed, error)
	// RemoveSubscription removes a subscription. Messages that are already queued stay.
	RemoveSubscription(ctx context.Context, clientID, filter, by string) (view.Unsubscribed, error)
	// SessionInbox has up to limit messages that wait for a session, the oldest first.
	SessionInbox(ctx context.Context, id string, limit int, stale bool) ([]view.InboxMessage, bool, error)
	// PurgeInbox drops the messages in a session queue.
	PurgeInbox(ctx context.Context, clientID, by string) (view.Purged, error)
	PurgeInboxMessage(ctx context.Context, clientID string, seq uint64, by string) (view.Purged, error)
}

// MessageAdmin publishes messages, and manages the retained ones.
type MessageAdmin interface {
	// BeginPublish publishes like a client does. It returns when the message has its place; wait returns when
	// it is committed as for a PUBACK.
	BeginPublish(ctx context.Context, m *view.Message) (wait func() (view.Published, error))
	// StoresIdempotencyKeys reports whether BeginPublish honors view.Message.IdempotencyKey. It is false until an
	// upgrade is finalized.
	StoresIdempotencyKeys() bool
	// RetainedList has the retained messages in the order of shard, then topic.
	RetainedList(ctx context.Context, q view.Query) (view.Page[view.Retained], error)
	RetainedMessage(ctx context.Context, topic string, stale bool) (view.RetainedMessage, bool, error)
	// DeleteRetained deletes the retained messages that match a filter, or with dryRun only says which.
	DeleteRetained(ctx context.Context, filter string, dryRun, partial bool) (view.Deleted, error)
}

// CommandAdmin sends commands to single clients, and reads their receipts.
type CommandAdmin interface {
	// BeginCommand returns when the order of the command is fixed. wait returns after the commit, and reports whether
	// the ID was new.
	BeginCommand(ctx context.Context, c *view.AddressedCommand) (wait func() (r view.Receipt, created bool, err error))
	// CancelCommand ends a pending command. An unknown ID gets a receipt too.
	CancelCommand(ctx context.Context, client, id string) (view.Receipt, error)
	// Receipt reads linearizably, and waits up to wait for a final state. It fails with view.ErrNotFound for an unknown ID.
	Receipt(ctx context.Context, client, id string, wait time.Duration) (view.Receipt, error)
	// Receipts come in the order of their IDs.
	Receipts(ctx context.Context, client string, q view.Query) (view.Page[view.Receipt], error)
}
