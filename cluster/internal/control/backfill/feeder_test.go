package backfill

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestPageFollowsWorkersAndSpace(t *testing.T) {
	const ample = 1 << 40
	for name, c := range map[string]struct {
		demand    state.FeedDemand
		allowance uint64
		want      pageSize
	}{
		"no worker":              {state.FeedDemand{}, ample, pageSize{}},
		"small window":           {state.FeedDemand{Window: 1}, ample, pageSize{minBacklog, pageBytes}},
		"many unfinished jobs":   {state.FeedDemand{Window: 1e6, FeedView: state.FeedView{QueueBytes: 1 << 30}}, ample, pageSize{maxBacklog, pageBytes}},
		"enough messages":        {state.FeedDemand{Window: 1, Waiting: minBacklog}, ample, pageSize{}},
		"enough bytes":           {state.FeedDemand{Window: 1, Waiting: 1, EnoughBytes: true}, ample, pageSize{}},
		"half of the free quota": {state.FeedDemand{Window: 1, FeedView: state.FeedView{QueueBytes: 4 << 20}, IdleWorker: true}, 1 << 20, pageSize{}},
		"no space, busy worker":  {state.FeedDemand{Window: 512, FeedView: state.FeedView{QueueBytes: 1 << 20}}, leastAllowance, pageSize{}},
		"no space, idle worker":  {state.FeedDemand{Window: 1, FeedView: state.FeedView{QueueBytes: 1 << 20}, IdleWorker: true}, leastAllowance, pageSize{minBacklog, smallPage}},
	} {
		if got := pageFor(&c.demand, c.allowance); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
