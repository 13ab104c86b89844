package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// ConsumerGroupAdmin rewinds consumer groups, which QueueAdmin creates. It is optional, as that is.
type ConsumerGroupAdmin interface {
	// RewindGroup returns when all partitions of the group have moved.
	RewindGroup(ctx context.Context, name, filter, to string) (view.Share, error)
}

type rewindInput struct {
	ShareParams
	Body view.GroupRewind
}

func (s *Server) consumerGroupRoutes(a huma.API) {
	rewind := changing(http.MethodPost, "rewind-group", "/shares/{id}/rewind", "Move a consumer group to another place in its stream", 404)
	rewind.Description = "The messages that wait in its queue are dropped. Jobs in flight and dead letters stay."
	optionalRoute(s, a, rewind, func(ctx context.Context, n ConsumerGroupAdmin, in *rewindInput) (view.Share, error) {
		aboutBody(ctx, "", in.Body)
		if err := s.completeFilter(ctx, in.ID, &in.Filter); err != nil {
			return view.Share{}, err
		}
		return n.RewindGroup(ctx, in.ID, in.Filter, in.Body.To)
	})
}
