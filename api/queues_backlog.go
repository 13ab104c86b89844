package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type backlogInput struct {
	ShareParams
	Span string `query:"span" enum:"10m,1h,24h" default:"1h" doc:"Time range. The step is 10 s, 30 s or 10 min, respectively."`
}

func (s *Server) queueBacklogRoute(a huma.API) {
	op := operation("get-queue-backlog", "/shares/{id}/backlog", "Get the backlog of a shared subscription for up to one day", 404)
	op.Description = "Each node measures the 1,000 largest queues and partitions that it leads, and forgets them when it restarts."
	answer(s, a, op, func(ctx context.Context, in *backlogInput) (view.QueueBacklog, error) {
		share, err := s.share(ctx, &oneShareInput{ID: in.ID, Filter: in.Filter})
		if err != nil {
			return view.QueueBacklog{}, err
		}
		return s.opt.Node.QueueBacklog(ctx, &share, spanQuery(in.Span))
	})
}
