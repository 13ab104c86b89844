package load

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Capacity asks all nodes for their load and derives the advice. It needs no quorum.
func (m *Meter) Capacity(ctx context.Context) view.Capacity {
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	v := m.groups.View()
	var members []member
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		if rec := v.Nodes[id]; rec.State != command.NodeRemoved && !rec.Departed() {
			members = append(members, member{NodeInfo: rec})
		}
	}
	var wg sync.WaitGroup
	for i := range members {
		wg.Go(func() { members[i].report = m.reportOf(ctx, members[i].ID) })
	}
	wg.Wait()
	return advise(members, int(v.Shards), int(v.Replicas))
}

// member is a node with its report, which is nil if the node gave none.
type member struct {
	*state.NodeInfo
	report *nodeReport
}

// reportOf returns nil for a node that does not respond.
func (m *Meter) reportOf(ctx context.Context, node string) *nodeReport {
	raw, err := m.peers.Ask(ctx, node, wire.AskNodeLoad, nil)
	if err != nil {
		return nil
	}
	r, err := ask.Decode[nodeReport](raw)
	if err != nil {
		return nil
	}
	return r
}
