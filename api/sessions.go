package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// SessionEditor changes a session on behalf of its client. Each method returns after the commit. by names the
// caller, for the client's history. The routes respond with 501 if Options.Node does not implement it.
type SessionEditor interface {
	// AddSubscription adds or replaces a subscription, and waits until it is in effect on every node.
	AddSubscription(ctx context.Context, clientID string, sub view.NewSubscription, by string) (view.Subscribed, error)
	// RemoveSubscription removes a subscription. Messages that are already queued stay.
	RemoveSubscription(ctx context.Context, clientID, filter, by string) (view.Unsubscribed, error)
	// PurgeInbox drops the messages in a session queue.
	PurgeInbox(ctx context.Context, clientID, by string) (view.Purged, error)
}

// InboxEditor drops one message from a session queue. Its route responds with 501 if Options.Node does not
// implement it.
type InboxEditor interface {
	PurgeInboxMessage(ctx context.Context, clientID string, seq uint64, by string) (view.Purged, error)
}

type inboxMessageInput struct {
	ID  string `path:"id" maxLength:"65535" doc:"Client ID."`
	Seq uint64 `path:"seq" minimum:"1" doc:"Sequence number of the message in the session queue."`
}

type subscribeInput struct {
	ID   string `path:"id" maxLength:"65535" doc:"Client ID."`
	Body view.NewSubscription
}

type unsubscribeInput struct {
	ID     string `path:"id" maxLength:"65535" doc:"Client ID."`
	Filter string `query:"filter" required:"true" minLength:"1" maxLength:"65535" doc:"Topic filter of the subscription."`
}

func (s *Server) sessionRoutes(a huma.API) {
	s.removeSessionsRoute(a)
	add := operation("add-subscription", "/sessions/{id}/subscriptions", "Subscribe a client to a topic filter", 404, 409)
	add.Method = http.MethodPost
	add.Description = "The client must be connected or have a persistent session. Its ACL and limits apply. " +
		"Like a SUBACK, the response comes when the subscription is in effect on every node."
	editSession(s, a, add, func(ctx context.Context, n SessionEditor, in *subscribeInput) (view.Subscribed, error) {
		aboutBody(ctx, "", in.Body)
		return n.AddSubscription(ctx, in.ID, in.Body, callerOf(ctx).Actor)
	})
	remove := deletion("remove-subscription", "/sessions/{id}/subscriptions", "Unsubscribe a client from a topic filter", 404, 409)
	remove.Description = "Messages that are already in the session queue stay there."
	editSession(s, a, remove, func(ctx context.Context, n SessionEditor, in *unsubscribeInput) (view.Unsubscribed, error) {
		return n.RemoveSubscription(ctx, in.ID, in.Filter, callerOf(ctx).Actor)
	})
	purge := deletion("purge-inbox", "/sessions/{id}/inbox", "Drop the messages in a session queue", 404, 409)
	purge.Description = "The session, its subscriptions and its connection stay. In-flight messages are not sent again."
	editSession(s, a, purge, func(ctx context.Context, n SessionEditor, in *byID) (view.Purged, error) {
		out, err := n.PurgeInbox(ctx, in.ID, callerOf(ctx).Actor)
		if err == nil {
			aboutBody(ctx, "", out)
		}
		return out, err
	})
	one := deletion("purge-inbox-message", "/sessions/{id}/inbox/{seq}", "Drop one message from a session queue", 404, 409)
	one.Description = "The message is not sent again, and is counted as dropped with the reason purged."
	editSession(s, a, one, func(ctx context.Context, n InboxEditor, in *inboxMessageInput) (view.Purged, error) {
		return n.PurgeInboxMessage(ctx, in.ID, in.Seq, callerOf(ctx).Actor)
	})
}

func editSession[N, I, O any](s *Server, a huma.API, op huma.Operation, fn func(context.Context, N, *I) (O, error)) {
	answer(s, a, op, func(ctx context.Context, in *I) (out O, _ error) {
		n, ok := s.opt.Node.(N)
		if !ok {
			return out, newProblem(http.StatusNotImplemented, view.CodeNotImplemented, "this node cannot change sessions")
		}
		return fn(ctx, n, in)
	})
}

func sessionExamples() []any {
	return []any{
		view.NewSubscription{Filter: exampleFilter, QoS: 1},
		view.Subscribed{ClientID: exampleClient, Filter: exampleFilter, QoS: 1, Connected: true},
		view.Unsubscribed{ClientID: exampleClient, Filter: exampleFilter},
		view.Purged{ClientID: exampleClient, Purged: 120},
		view.RemovedSessions{Count: 40, Subscriptions: 80, Messages: 120, KeptInUse: 2, Scanned: 500, TotalHint: 500},
	}
}
