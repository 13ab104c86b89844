package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type maintenanceInput struct {
	ID         string `path:"id" doc:"Node ID."`
	TTLSeconds int64  `query:"ttl_s" default:"3600" minimum:"1" maximum:"604800" doc:"Seconds after which the maintenance ends in any case."`
}

func (s *Server) maintenanceRoutes(a huma.API) {
	begin := operation("begin-maintenance", "/nodes/{id}/maintenance", "Make a node that is safe to stop the one node in maintenance", 404, 409)
	begin.Method = http.MethodPost
	answer(s, a, begin, func(ctx context.Context, in *maintenanceInput) (view.Maintenance, error) {
		return s.opt.Node.BeginMaintenance(ctx, in.ID, time.Duration(in.TTLSeconds)*time.Second)
	})

	end := operation("end-maintenance", "/nodes/{id}/maintenance", "End a node's maintenance without waiting for its restart", 404, 409)
	end.Method = http.MethodDelete
	answer(s, a, end, func(ctx context.Context, in *byID) (Done, error) {
		return Done{}, s.opt.Node.EndMaintenance(ctx, in.ID)
	})
}
