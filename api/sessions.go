package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type inboxMessageInput struct {
	ID  string `path:"id" maxLength:"65535" doc:"Client ID."`
	Seq uint64 `path:"seq" minimum:"1" doc:"Sequence number of the message in the session queue."`
}

type subscribeInput struct {
	ID   string `path:"id" maxLength:"65535" doc:"Client ID."`
	Body view.SubscriptionRequest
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
	answer(s, a, add, func(ctx context.Context, in *subscribeInput) (view.Subscribed, error) {
		aboutBody(ctx, "", in.Body)
		return s.opt.Node.AddSubscription(ctx, in.ID, in.Body.Subscription(), callerOf(ctx).Actor)
	})
	remove := deletion("remove-subscription", "/sessions/{id}/subscriptions", "Unsubscribe a client from a topic filter", 404, 409)
	remove.Description = "Messages that are already in the session queue stay there."
	answer(s, a, remove, func(ctx context.Context, in *unsubscribeInput) (view.Unsubscribed, error) {
		return s.opt.Node.RemoveSubscription(ctx, in.ID, in.Filter, callerOf(ctx).Actor)
	})
	purge := deletion("purge-inbox", "/sessions/{id}/inbox", "Drop the messages in a session queue", 404, 409)
	purge.Description = "The session, its subscriptions and its connection stay. In-flight messages are not sent again."
	answer(s, a, purge, func(ctx context.Context, in *byID) (view.Purged, error) {
		out, err := s.opt.Node.PurgeInbox(ctx, in.ID, callerOf(ctx).Actor)
		if err == nil {
			aboutBody(ctx, "", out)
		}
		return out, err
	})
	one := deletion("purge-inbox-message", "/sessions/{id}/inbox/{seq}", "Drop one message from a session queue", 404, 409)
	one.Description = "The message is not sent again, and is counted as dropped with the reason purged."
	answer(s, a, one, func(ctx context.Context, in *inboxMessageInput) (view.Purged, error) {
		return s.opt.Node.PurgeInboxMessage(ctx, in.ID, in.Seq, callerOf(ctx).Actor)
	})
}

func sessionExamples() []any {
	return []any{
		view.SubscriptionRequest{NewSubscription: view.NewSubscription{Filter: exampleFilter}, QoS: new(byte(1))},
		view.Subscribed{ClientID: exampleClient, Filter: exampleFilter, QoS: 1, Connected: true},
		view.Unsubscribed{ClientID: exampleClient, Filter: exampleFilter},
		view.Purged{ClientID: exampleClient, Purged: 120},
		view.RemovedSessions{Count: 40, Subscriptions: 80, Messages: 120, KeptInUse: 2, Scanned: 500, TotalHint: 500},
	}
}
