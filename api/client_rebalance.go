package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type clientRebalanceInput struct {
	DryRun bool `query:"dry_run" doc:"Count the clients above the mean without disconnecting them."`
	Body   view.RebalanceClients
}

func (s *Server) clientRebalanceRoute(a huma.API) {
	change(s, a, "rebalance-clients", http.MethodPost, "/clients/rebalance", "Disconnect the clients above the mean of the gateways",
		func(ctx context.Context, in *clientRebalanceInput) (view.Operation, error) {
			aboutBody(ctx, "", in.Body)
			return s.opt.Node.RebalanceClients(ctx, in.Body, in.DryRun)
		})
}
