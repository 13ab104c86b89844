package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type rewindInput struct {
	ShareParams
	Body view.GroupRewind
}

func (s *Server) consumerGroupRoutes(a huma.API) {
	rewind := changing(http.MethodPost, "rewind-group", "/shares/{id}/rewind", "Move a consumer group to another place in its stream", 404)
	rewind.Description = "The messages that wait in its queue are dropped. Jobs in flight and dead letters stay."
	answer(s, a, rewind, func(ctx context.Context, in *rewindInput) (view.Share, error) {
		aboutBody(ctx, "", in.Body)
		if err := s.completeFilter(ctx, in.ID, &in.Filter); err != nil {
			return view.Share{}, err
		}
		return s.opt.Node.RewindGroup(ctx, in.ID, in.Filter, in.Body.To)
	})
}
