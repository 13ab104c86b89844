package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (s *Server) queuePauseRoutes(a huma.API) {
	setPaused := func(paused bool) func(context.Context, *ShareParams) (Done, error) {
		return func(ctx context.Context, in *ShareParams) (Done, error) {
			return Done{}, s.opt.Node.PauseQueue(ctx, in.ID, in.Filter, paused)
		}
	}
	pause := changing(http.MethodPost, "pause-queue", "/shares/{id}/pause", "Stop assigning the jobs of a declared queue", 404)
	pause.Description = "The queue still takes publishes, and workers can finish the jobs that they have."
	queueRoute(s, a, pause, setPaused(true))
	queueRoute(s, a, changing(http.MethodPost, "resume-queue", "/shares/{id}/resume", "Assign the jobs of a paused queue again", 404), setPaused(false))
	queueRoute(s, a, changing(http.MethodPost, "retry-queue-now", "/shares/{id}/retry-now", "End the retry delays of a declared queue", 404),
		func(ctx context.Context, in *ShareParams) (view.QueueResult, error) {
			return s.opt.Node.RetryNow(ctx, in.ID, in.Filter)
		})
}
