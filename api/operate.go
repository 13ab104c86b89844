package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type kickInput struct {
	ID         string `path:"id" maxLength:"65535" doc:"Client ID."`
	ReasonCode int    `query:"reason_code" minimum:"128" maximum:"162" default:"152" doc:"DISCONNECT reason code for MQTT 5 clients. 152 (0x98) is Administrative action."`
}

type inboxInput struct {
	ID          string `path:"id" maxLength:"65535" doc:"Client ID."`
	Limit       int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"Maximum number of messages to return, oldest first."`
	Consistency string `query:"consistency" enum:"linearizable,stale" default:"linearizable" doc:"With stale, this node responds from its own state, without a quorum."`
}

type shareInput struct {
	ListParams
	Name   string `query:"name" maxLength:"65535" doc:"Return only shared subscriptions with this name."`
	Filter string `query:"filter" maxLength:"65535" doc:"Return only shared subscriptions with exactly this filter (without the $share/NAME/ prefix)."`
}

type oneShareInput struct {
	ID          string `path:"id" maxLength:"65535" doc:"Name of the shared subscription."`
	Filter      string `query:"filter" maxLength:"65535" doc:"Topic filter. Required if several shared subscriptions have this name."`
	Consistency string `query:"consistency" enum:"linearizable,stale" default:"linearizable" doc:"With stale, this node responds from its own state, without a quorum."`
}

type endShareInput struct {
	ID     string `path:"id" maxLength:"65535" doc:"Name of the shared subscription."`
	Filter string `query:"filter" maxLength:"65535" doc:"Topic filter. Required if several shared subscriptions have this name."`
}

type deleteRetainedInput struct {
	Filter string `query:"filter" required:"true" minLength:"1" maxLength:"65535" doc:"Delete the retained messages that match this topic filter."`
	DryRun bool   `query:"dry_run" doc:"Report what would be deleted without deleting it."`
	// Partial is for those who go on with the rest.
	Partial bool `query:"partial" doc:"Instead of timing out, stop early and set the response field more to true. Repeat the request to delete the rest."`
}

// empty is an answer without a body.
type empty struct{}

func (s *Server) operateRoutes(a huma.API) {
	n := s.opt.Node
	answer(s, a, deletion("kick-client", "/clients/{id}", "Disconnect a client", 404, 422),
		func(ctx context.Context, in *kickInput) (view.Kicked, error) {
			node, ok, err := n.KickClient(ctx, in.ID, byte(in.ReasonCode))
			if err == nil && !ok {
				err = fmt.Errorf("client %q: %w", in.ID, view.ErrNotFound)
			}
			if err != nil {
				return view.Kicked{}, err
			}
			return view.Kicked{ClientID: in.ID, Node: node}, nil
		})
	end := deletion("end-session", "/sessions/{id}", "Delete a session and its queued messages, and "+
		"disconnect its client", 404)
	end.DefaultStatus = http.StatusNoContent
	huma.Register(a, end, func(ctx context.Context, in *idInput) (*empty, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		ok, err := n.EndSession(ctx, in.ID)
		if err == nil && !ok {
			err = fmt.Errorf("session %q: %w", in.ID, view.ErrNotFound)
		}
		if err != nil {
			return nil, s.problemFor(end.OperationID, err)
		}
		return &empty{}, nil
	})
	answer(s, a, operation("list-inbox", "/sessions/{id}/inbox", "List the messages in a session queue", 404, 422),
		func(ctx context.Context, in *inboxInput) (view.List[view.InboxMessage], error) {
			items, err := s.inbox(ctx, in)
			return view.List[view.InboxMessage]{Items: filled(items), Meta: view.Meta{Limit: in.Limit}}, err
		})
	answer(s, a, operation("list-inflight", "/sessions/{id}/inflight", "List the in-flight messages of a "+
		"persistent session", 404, 422),
		func(ctx context.Context, in *inboxInput) (view.List[view.InboxMessage], error) {
			items, err := s.inbox(ctx, in)
			if at := slices.IndexFunc(items, func(m view.InboxMessage) bool { return m.State == view.StateQueued }); at >= 0 {
				items = items[:at] // an inbox is sent in its order
			}
			return view.List[view.InboxMessage]{Items: filled(items), Meta: view.Meta{Limit: in.Limit}}, err
		})
	answer(s, a, operation("list-shares", "/shares", "List shared subscriptions", 422),
		func(ctx context.Context, in *shareInput) (view.List[view.Share], error) {
			return list(ctx, "shares", &in.ListParams, n.Shares, func(q *view.Query) { q.Name, q.Filter = in.Name, in.Filter })
		})
	answer(s, a, operation("get-share", "/shares/{id}", "Get a shared subscription with its members", 404, 422), s.share)
	drop := deletion("end-share", "/shares/{id}", "Delete a persistent shared subscription that has no members", 404, 409, 422)
	drop.DefaultStatus = http.StatusNoContent
	huma.Register(a, drop, s.endShare)
	answer(s, a, operation("get-retained", "/retained/{id}", "Get a retained message with its payload", 404),
		func(ctx context.Context, in *oneInput) (view.RetainedMessage, error) {
			return one(in, "retained message", func(topic string, stale bool) (view.RetainedMessage, bool, error) {
				return n.RetainedMessage(ctx, topic, stale)
			})
		})
	answer(s, a, deletion("delete-retained", "/retained", "Delete retained messages", 422),
		func(ctx context.Context, in *deleteRetainedInput) (view.Deleted, error) {
			out, err := n.DeleteRetained(ctx, in.Filter, in.DryRun, in.Partial)
			out.Topics = filled(out.Topics)
			return out, err
		})
	answer(s, a, operation("list-alarms", "/alarms", "List active alarms"),
		func(ctx context.Context, in *ListParams) (view.List[view.Alarm], error) {
			return slicePage("alarms", filled(n.Alarms(ctx)), &in.PageParams)
		})
}

func deletion(id, path, summary string, errs ...int) huma.Operation {
	op := operation(id, path, summary, errs...)
	op.Method = http.MethodDelete
	return op
}

func (s *Server) inbox(ctx context.Context, in *inboxInput) ([]view.InboxMessage, error) {
	exchangeOf(ctx).listed = true
	items, ok, err := s.opt.Node.SessionInbox(ctx, in.ID, in.Limit, in.Consistency == "stale")
	if err == nil && !ok {
		err = fmt.Errorf("session %q: %w", in.ID, view.ErrNotFound)
	}
	return items, err
}

// share finds the one share of a name.
func (s *Server) share(ctx context.Context, in *oneShareInput) (view.Share, error) {
	page, err := s.opt.Node.Shares(ctx, view.Query{Name: in.ID, Filter: in.Filter, Limit: 2, Stale: in.Consistency == "stale"})
	switch {
	case err != nil:
		return view.Share{}, err
	case len(page.Items) == 0:
		return view.Share{}, fmt.Errorf("shared subscription %q: %w", in.ID, view.ErrNotFound)
	case len(page.Items) > 1:
		return view.Share{}, fmt.Errorf("several shared subscriptions are named %q: choose one with filter=: %w", in.ID, view.ErrInvalid)
	}
	return page.Items[0], nil
}

func (s *Server) endShare(ctx context.Context, in *endShareInput) (*empty, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	share, err := s.share(ctx, &oneShareInput{ID: in.ID, Filter: in.Filter})
	if err == nil {
		err = s.opt.Node.EndShare(ctx, share.Name, share.Filter)
	}
	if err != nil {
		return nil, s.problemFor("end-share", err)
	}
	return &empty{}, nil
}
