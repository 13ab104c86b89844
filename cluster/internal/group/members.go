package group

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// membersChanged reports whether the permanent members, their addresses or their sites have changed since the last
// call. Raft replays its log only once there is a leader, so a node needs these on disk to find one after a crash.
func (m *controlMachine) membersChanged() bool {
	before := m.checked
	m.checked = m.gs.View()
	return before != m.checked && !sameMembers(before, m.checked)
}

// sameMembers compares a view with a later one. Only ephemeral gateways ever leave the view.
func sameMembers(before, after *state.ControlView) bool {
	for id, is := range after.Nodes {
		if command.Ephemeral(id) {
			continue
		}
		if was := before.Nodes[id]; was == nil || was.ClusterAddr != is.ClusterAddr || was.Zone != is.Zone || was.State != is.State {
			return false
		}
	}
	return before.Settings[setting.KeySites] == after.Settings[setting.KeySites]
}
