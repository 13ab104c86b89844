package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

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
	answer(s, a, ls, s.listDelayed)
	cancel := deletion("cancel-delayed", "/delayed/{id}", "Cancel a delayed message", 404, 409)
	cancel.Description = "The response is 404 if the message has already been published or cancelled, or is held under a new ID."
	answer(s, a, cancel, func(ctx context.Context, in *byID) (Done, error) {
		return Done{}, s.opt.Node.CancelDelayed(ctx, in.ID)
	})
	many := deletion("cancel-selected-delayed", "/delayed", "Cancel delayed messages by topic, publisher or flotilla-id", 409, 422)
	many.Description = "Give at least one of filter, client, user and message_id. Repeat the request while the response has a next_cursor."
	answer(s, a, many, s.cancelSelectedDelayed)
}

func (s *Server) listDelayed(ctx context.Context, in *delayedInput) (view.List[view.DelayedMessage], error) {
	return list(ctx, "delayed", &ListParams{PageParams: in.PageParams}, func(ctx context.Context, q view.Query) (view.Page[view.DelayedMessage], error) {
		return s.opt.Node.SelectDelayed(ctx, view.DelayedSelector(in.DelayedParams), q)
	}, nil)
}

func (s *Server) cancelSelectedDelayed(ctx context.Context, in *cancelDelayedInput) (view.CancelledDelayed, error) {
	const name = "cancel-delayed"
	after, ok := decodeCursor(name, in.Cursor)
	if !ok {
		return view.CancelledDelayed{}, badCursor()
	}
	out, err := s.opt.Node.CancelSelectedDelayed(ctx, view.DelayedSelector(in.DelayedParams), after, in.DryRun)
	out.NextCursor = encodeCursor(name, out.NextCursor)
	return out, err
}
