package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// DelayedSelectorAdmin finds and cancels delayed messages by a selector. It is optional, like DelayedAdmin.
type DelayedSelectorAdmin interface {
	SelectDelayed(ctx context.Context, sel view.DelayedSelector, q view.Query) (view.Page[view.DelayedMessage], error)
	// CancelSelectedDelayed does a bounded part of the work. after is empty, or the NextCursor of the previous part.
	CancelSelectedDelayed(ctx context.Context, sel view.DelayedSelector, after string, dryRun bool) (view.CancelledDelayed, error)
}

// DelayedParams are the query parameters of a view.DelayedSelector.
type DelayedParams struct {
	Filter    string `query:"filter" maxLength:"65535" doc:"Select only messages whose real topic matches this filter."`
	ClientID  string `query:"client" maxLength:"65535" doc:"Select only messages that this client ID has published."`
	Username  string `query:"user" maxLength:"65535" doc:"Select only messages that this user has published."`
	MessageID string `query:"message_id" maxLength:"65535" doc:"Select only messages with this flotilla-id."`
}

type delayedInput struct {
	PageParams
	DelayedParams
}

type cancelDelayedInput struct {
	DelayedParams
	Cursor string `query:"cursor" maxLength:"1024" doc:"The next_cursor of the previous response."`
	DryRun bool   `query:"dry_run" doc:"Count the messages without cancelling them."`
}

// Resolve implements huma.Resolver. An empty parameter would otherwise select more messages than its caller meant.
func (*cancelDelayedInput) Resolve(ctx huma.Context) (errs []error) {
	u := ctx.URL()
	q := u.Query()
	for _, name := range []string{"filter", "client", "user", "message_id"} {
		if q.Has(name) && q.Get(name) == "" {
			errs = append(errs, &huma.ErrorDetail{Location: "query." + name, Message: "must not be empty"})
		}
	}
	return errs
}

func (s *Server) delayedRoutes(a huma.API) {
	ls := operation("list-delayed", "/delayed", "List delayed messages, with their payloads")
	ls.Description = messagePages
	optionalRoute(s, a, ls, listDelayed)
	cancel := deletion("cancel-delayed", "/delayed/{id}", "Cancel a delayed message", 404, 409)
	cancel.Description = "The response is 404 if the message has already been published or cancelled, or is held under a new ID."
	optionalRoute(s, a, cancel, func(ctx context.Context, n DelayedAdmin, in *byID) (Done, error) {
		return Done{}, n.CancelDelayed(ctx, in.ID)
	})
	many := deletion("cancel-selected-delayed", "/delayed", "Cancel delayed messages by topic, publisher or flotilla-id", 409, 422)
	many.Description = "Give at least one of filter, client, user and message_id. Repeat the request while the response has a next_cursor."
	optionalRoute(s, a, many, cancelSelectedDelayed)
}

func listDelayed(ctx context.Context, n DelayedAdmin, in *delayedInput) (view.List[view.DelayedMessage], error) {
	return list(ctx, "delayed", &ListParams{PageParams: in.PageParams}, func(ctx context.Context, q view.Query) (none view.Page[view.DelayedMessage], _ error) {
		if q.Filter = in.Filter; in.DelayedParams == (DelayedParams{Filter: in.Filter}) {
			return n.DelayedMessages(ctx, q)
		}
		if selecting, ok := n.(DelayedSelectorAdmin); ok {
			return selecting.SelectDelayed(ctx, view.DelayedSelector(in.DelayedParams), q)
		}
		return none, newProblem(http.StatusNotImplemented, view.CodeNotImplemented, "this node selects delayed messages only by their topics")
	}, nil)
}

func cancelSelectedDelayed(ctx context.Context, n DelayedSelectorAdmin, in *cancelDelayedInput) (view.CancelledDelayed, error) {
	const name = "cancel-delayed"
	after, ok := decodeCursor(name, in.Cursor)
	if !ok {
		return view.CancelledDelayed{}, badCursor()
	}
	out, err := n.CancelSelectedDelayed(ctx, view.DelayedSelector(in.DelayedParams), after, in.DryRun)
	out.NextCursor = encodeCursor(name, out.NextCursor)
	return out, err
}
