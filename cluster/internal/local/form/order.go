package form

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Nodes returns the members as the control group records them, in the agreed order.
func (a *Agreement) Nodes() []command.Node {
	nodes := make([]command.Node, len(a.Members))
	for i, m := range a.Members {
		nodes[i] = command.Node{ID: m.ID, ClusterAddr: m.Addr, Roles: m.Roles, Zone: m.Zone, FeatureLevel: m.FeatureLevel}
	}
	return nodes
}

// propose returns a new agreement with the best voters first. Nodes of every version adopt the list in the
// proposed order and let its first members vote.
func (f *Formation) propose(members []Member) *Agreement {
	a := &Agreement{ClusterID: f.newClusterID(), Members: members}
	if f.VoterOrder != nil {
		order := f.VoterOrder(a.Nodes())
		a.Members = slices.SortedFunc(slices.Values(members), func(x, y Member) int {
			return slices.Index(order, x.ID) - slices.Index(order, y.ID)
		})
	}
	return a
}
