package report

import (
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// groupStatus returns what one partition of a consumer group knows without its stream, or nil for another share.
func groupStatus(v *state.ShareView) *view.ConsumerGroup {
	if v.Feed == nil {
		return nil
	}
	g := &view.ConsumerGroup{Stream: v.Feed.Stream, Lag: v.Queue, Truncated: v.Feed.Truncated, Positions: []uint64{}}
	for _, source := range v.Feed.Sources {
		g.Missed += source.Missed
	}
	return g
}
