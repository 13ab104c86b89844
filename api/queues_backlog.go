package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// QueueHistorian knows the past backlog of shared subscriptions. It is optional, as QueueAdmin is.
type QueueHistorian interface {
	QueueBacklog(ctx context.Context, share *view.Share, q view.HistoryQuery) (view.QueueBacklog, error)
}

type backlogInput struct {
	ShareParams
	Span string `query:"span" enum:"10m,1h,24h" default:"1h" doc:"Time range. The step is 10 s, 30 s or 10 min, respectively."`
}

func (s *Server) queueBacklogRoute(a huma.API) {
	op := operation("get-queue-backlog", "/shares/{id}/backlog", "Get the backlog of a shared subscription for up to one day", 404)
	op.Description = "Each node measures the 1,000 largest queues and partitions that it leads, and forgets them when it restarts."
	optionalRoute(s, a, op, func(ctx context.Context, n QueueHistorian, in *backlogInput) (view.QueueBacklog, error) {
		share, err := s.share(ctx, &oneShareInput{ID: in.ID, Filter: in.Filter})
		if err != nil {
			return view.QueueBacklog{}, err
		}
		return n.QueueBacklog(ctx, &share, spanQuery(in.Span))
	})
}
