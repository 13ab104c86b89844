package cluster

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/trace"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// newTraces connects the live traces to the session server and to the other nodes.
func (n *Node) newTraces() *trace.Service {
	return trace.New(trace.Parts{
		Ctx: n.Ctx, NodeID: n.NodeID, Clock: n.Cfg.Clock, Ask: n.Peers.Ask, SetTap: n.server.SetTap,
		Members: func() (ids []string) {
			for id, rec := range n.Groups.View().Nodes {
				if rec.State != command.NodeRemoved && !rec.Departed() {
					ids = append(ids, id)
				}
			}
			return ids
		},
	})
}
