package history

import (
	"context"
	"encoding/json"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// RecentEvents returns the newest events that q selects, up to limit. With a node, it returns only what
// happened there or is about it. It needs no majority.
func (r *Recorder) RecentEvents(ctx context.Context, q view.EventQuery, node string, limit int,
) (view.RecentEvents, error) {
	question, err := event.NewRecentQuery(ctx, q, node, limit+1)
	if err != nil {
		return view.RecentEvents{}, err
	}
	parts, missing, err := gather[[]event.Past](ctx, r, r.members(), wire.AskRecentEvents, question)
	all := event.Merge(parts)
	return view.RecentEvents{Events: all[:min(limit, len(all))], More: len(all) > limit, Missing: missing}, err
}

func (r *Recorder) answerEvents(_ context.Context, d *wire.Dec) ([]byte, error) {
	var q event.RecentQuery
	if json.Unmarshal(d.B, &q) != nil || q.Limit < 1 {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(r.events.Recent(&q))
}
