package trace

import (
	"github.com/flotilla-mqtt/flotilla/cluster/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/group"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// ForNode returns the Service of a node.
func ForNode(peers *ask.Peers, groups *group.Set, server *session.Server, setWatch func(WatchFn), retained RetainedFn) *Service {
	return New(Parts{
		Ctx: peers.Ctx, NodeID: peers.NodeID, Clock: peers.Cfg.Clock, Ask: peers.Ask, SetTap: server.SetTap,
		SetWatch: setWatch, Retained: retained,
		Members: func() (ids []string) {
			for id, rec := range groups.View().Nodes {
				if rec.State != command.NodeRemoved && !rec.Departed() {
					ids = append(ids, id)
				}
			}
			return ids
		},
	})
}
