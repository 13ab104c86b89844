package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type finalizeInput struct {
	DryRun bool `query:"dry_run" doc:"Validate the request without changing anything."`
}

func (s *Server) finalizeRoute(a huma.API) {
	op := operation("finalize-upgrade", "/finalize", "Raise a held feature level. Older versions cannot start afterwards", 409)
	op.Method = http.MethodPost
	answer(s, a, op, func(ctx context.Context, in *finalizeInput) (view.Finalized, error) {
		return s.opt.Node.FinalizeUpgrade(ctx, in.DryRun)
	})
}
