package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// authorizerClearer is an optional interface of Options.Rules.
type authorizerClearer interface {
	ClearAuthorizer(ctx context.Context, user, client string) (view.ClearedAnswers, error)
}

type clearAuthorizerInput struct {
	User   string `query:"user" maxLength:"1024" doc:"Clear only the answers for this user name."`
	Client string `query:"client" maxLength:"65535" doc:"Clear only the answers for this client ID."`
}

func (s *Server) authorizerRoutes(a huma.API) {
	answer(s, a, deletion("clear-authorizer-cache", "/authorizer/cache", "Clear the cached answers of the HTTP "+
		"authorizer on all nodes, and recheck subscriptions and wills. Fails if a running node does not confirm, or "+
		"a will gets no new answer", http.StatusConflict, http.StatusNotImplemented, http.StatusBadGateway),
		func(ctx context.Context, in *clearAuthorizerInput) (view.ClearedAnswers, error) {
			rules, ok := s.opt.Rules.(authorizerClearer)
			if !ok {
				return view.ClearedAnswers{}, view.Refuse(view.CodeNotImplemented, "this node cannot have an authorizer")
			}
			return rules.ClearAuthorizer(ctx, in.User, in.Client)
		})
}
