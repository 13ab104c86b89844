package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type clearAuthorizerInput struct {
	User   string `query:"user" maxLength:"1024" doc:"Clear only the answers for this user name."`
	Client string `query:"client" maxLength:"65535" doc:"Clear only the answers for this client ID."`
}

func (s *Server) authorizerRoutes(a huma.API) {
	answer(s, a, deletion("clear-authorizer-cache", "/authorizer/cache", "Clear the cached answers of the HTTP "+
		"authorizer on all nodes, and recheck subscriptions and wills. Fails if a running node does not confirm, or "+
		"a will gets no new answer", http.StatusConflict, http.StatusBadGateway),
		func(ctx context.Context, in *clearAuthorizerInput) (view.ClearedAnswers, error) {
			return s.opt.Rules.ClearAuthorizer(ctx, in.User, in.Client)
		})
}
