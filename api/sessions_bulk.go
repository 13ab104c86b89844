package api

import (
	"context"
	"net/url"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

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
	if in.SessionParams == (SessionParams{}) && !in.selects() {
		return list(ctx, "sessions", &in.ListParams, s.opt.Node.Sessions, nil)
	}
	return listSelected(ctx, "sessions", &in.SelectParams, func(ctx context.Context, q view.Query, sel view.Selection) (view.Page[view.Session], error) {
		return s.opt.Node.MatchSessions(ctx, q, sel, in.selector())
	})
}

func (s *Server) removeSessionsRoute(a huma.API) {
	op := deletion("end-selected-sessions", "/sessions", "Delete offline sessions by client ID pattern, user or time offline", 409)
	op.Description = "Give at least one of client, user and offline_s. Repeat the request while the response has a " +
		"next_cursor. A session stays if its client is connected, or reconnects before the deletion commits."
	answer(s, a, op, func(ctx context.Context, in *removeSessionsInput) (view.RemovedSessions, error) {
		after, ok := decodeCursor(op.OperationID, in.Cursor)
		if !ok {
			return view.RemovedSessions{}, badCursor()
		}
		out, err := s.opt.Node.RemoveSessions(ctx, in.selector(), after, in.DryRun)
		aboutBody(ctx, "", out)
		out.NextCursor = encodeCursor(op.OperationID, out.NextCursor)
		return out, err
	})
}
