package admin

import (
	"context"
	"encoding/json"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// eventPeersOf shows the other nodes to a stream of events.
type eventPeersOf struct{ ad *Admin }

// Members implements event.Peers.
func (p eventPeersOf) Members() map[string]bool {
	nodes := map[string]bool{}
	for id, rec := range p.ad.groups.View().Nodes {
		if rec.State != command.NodeRemoved {
			nodes[id] = rec.Up
		}
	}
	return nodes
}

// AskEvents implements event.Peers.
func (p eventPeersOf) AskEvents(ctx context.Context, node string, q *event.Query) (*event.Page, error) {
	return ask.JSON[event.Page](ctx, p.ad.peers, node, wire.AskEvents, q, local.ErrUnreachable)
}

// OpenEvents opens a stream of the cluster's events, which the caller must close. Errors: *view.Refusal,
// local.ErrTooMany, local.ErrStopped.
func (ad *Admin) OpenEvents(ctx context.Context, q view.EventQuery) (view.EventStream, error) {
	if ad.Phase().Stopping() {
		return nil, local.ErrStopped
	}
	return ad.events.Open(ctx, ad.Ctx, q, eventPeersOf{ad})
}

func (ad *Admin) answerEvents(ctx context.Context, body []byte) ([]byte, error) {
	var q event.Query
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(ad.events.Page(ctx, &q))
}
