package health

import (
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// MemberAddrs returns the members with their ids and addresses only, in no order. It asks nobody.
func (mo *Monitor) MemberAddrs() (out []view.Node) {
	for id, rec := range mo.groups.View().Nodes {
		if rec.State != command.NodeRemoved {
			out = append(out, view.Node{
				ID: id, ClusterAddr: rec.ClusterAddr, MQTTAddr: rec.MQTTAddr, AdminAddr: rec.AdminAddr,
			})
		}
	}
	return out
}
