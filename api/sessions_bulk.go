package api

import (
	"context"
	"net/http"
	"net/url"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// SessionSelectorAdmin lists and deletes sessions by a selector. A request with a selector gets 501 if Options.Node
// does not implement it.
type SessionSelectorAdmin interface {
	MatchSessions(ctx context.Context, q view.Query, sel view.Selection, match view.SessionSelector) (view.Page[view.Session], error)
	// RemoveSessions does a bounded part of the work. after is empty, or the NextCursor of the previous part.
	RemoveSessions(ctx context.Context, match view.SessionSelector, after string, dryRun bool) (view.RemovedSessions, error)
}

// SessionParams are the query parameters of a view.SessionSelector.
type SessionParams struct {
	Client   string `query:"client" maxLength:"65535" doc:"Select only sessions whose whole client ID matches this pattern. An asterisk matches any text, and a backslash makes the next character literal."`
	User     string `query:"user" maxLength:"65535" doc:"Select only the sessions of this user."`
	OfflineS int64  `query:"offline_s" minimum:"1" maximum:"4294967295" doc:"Select only sessions whose client has been offline for at least this many seconds."`
}

func (p SessionParams) selector() view.SessionSelector {
	return view.SessionSelector{Client: p.Client, User: p.User, OfflineS: uint32(p.OfflineS)}
}

type sessionsInput struct {
	SelectParams
	SessionParams
}

type removeSessionsInput struct {
	SessionParams
	Cursor string `query:"cursor" maxLength:"180000" doc:"The next_cursor of the previous response."`
	DryRun bool   `query:"dry_run" doc:"Count the sessions without deleting them."`
}

// Resolve implements huma.Resolver. huma ignores a parameter that is malformed, empty, repeated or in the body, which
// would delete more sessions than the caller meant.
func (*removeSessionsInput) Resolve(ctx huma.Context) (errs []error) {
	r := exchangeOf(ctx.Context()).request
	if r.ContentLength != 0 {
		return []error{&huma.ErrorDetail{Location: "body", Message: "must be empty: put all parameters into the query string"}}
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return []error{&huma.ErrorDetail{Location: "query", Message: err.Error()}}
	}
	for _, name := range []string{"client", "user", "offline_s", "dry_run"} {
		if q.Has(name) && (q.Get(name) == "" || len(q[name]) > 1) {
			errs = append(errs, &huma.ErrorDetail{Location: "query." + name, Message: "must not be empty or repeated"})
		}
	}
	return errs
}

func (s *Server) listSessions(ctx context.Context, in *sessionsInput) (view.List[view.Session], error) {
	if in.SessionParams == (SessionParams{}) {
		return selectable(s, "sessions", s.opt.Node.Sessions, Ranker.SelectSessions)(ctx, &in.SelectParams)
	}
	n, ok := s.opt.Node.(SessionSelectorAdmin)
	if !ok {
		return view.List[view.Session]{}, newProblem(http.StatusNotImplemented, view.CodeNotImplemented,
			"this node does not select sessions by client, user or offline_s")
	}
	return list(ctx, "sessions by "+in.Sort, &in.ListParams, func(ctx context.Context, q view.Query) (view.Page[view.Session], error) {
		return n.MatchSessions(ctx, q, view.Selection{Sort: in.Sort, Filters: in.Filter, Text: in.Text}, in.selector())
	}, nil)
}

func (s *Server) removeSessionsRoute(a huma.API) {
	op := deletion("end-selected-sessions", "/sessions", "Delete offline sessions by client ID pattern, user or time offline", 409)
	op.Description = "Give at least one of client, user and offline_s. Repeat the request while the response has a " +
		"next_cursor. A session stays if its client is connected, or reconnects before the deletion commits."
	optionalRoute(s, a, op, func(ctx context.Context, n SessionSelectorAdmin, in *removeSessionsInput) (view.RemovedSessions, error) {
		after, ok := decodeCursor(op.OperationID, in.Cursor)
		if !ok {
			return view.RemovedSessions{}, badCursor()
		}
		out, err := n.RemoveSessions(ctx, in.selector(), after, in.DryRun)
		aboutBody(ctx, "", out)
		out.NextCursor = encodeCursor(op.OperationID, out.NextCursor)
		return out, err
	})
}
