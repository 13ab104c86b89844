package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// finalizer is implemented by a Node that can hold the feature level.
type finalizer interface {
	FinalizeUpgrade(ctx context.Context, dryRun bool) (view.Finalized, error)
}

type finalizeInput struct {
	DryRun bool `query:"dry_run" doc:"Validate the request without changing anything."`
}

func (s *Server) finalizeRoute(a huma.API) {
	op := operation("finalize-upgrade", "/finalize", "Raise a held feature level. Older versions cannot start afterwards", 409)
	op.Method = http.MethodPost
	answer(s, a, op, func(ctx context.Context, in *finalizeInput) (view.Finalized, error) {
		node, ok := s.opt.Node.(finalizer)
		if !ok {
			return view.Finalized{}, view.Refuse(view.CodeNotImplemented, "this node cannot finalize an upgrade")
		}
		return node.FinalizeUpgrade(ctx, in.DryRun)
	})
}
