package placement

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestGatewaysGetNoVote_I35(t *testing.T) {
	v := &state.ControlView{Nodes: map[string]*state.NodeInfo{}}
	add := func(id, role string) {
		v.Nodes[id] = &state.NodeInfo{Node: command.Node{ID: id, Roles: []string{role}}, Up: true, State: command.NodeReady}
	}
	add("edge~00000000000a", local.RoleGateway)
	add("edge~00000000000b", local.RoleGateway)
	add("g1", local.RoleGateway)
	if got := sorted(Voters(v, set("g1"))); !slices.Equal(got, []string{"g1"}) {
		t.Errorf("voters without a store node: %v", got)
	}
	add("s1", local.RoleStore)
	if got := sorted(Voters(v, set("g1"))); !slices.Equal(got, []string{"s1"}) {
		t.Errorf("voters with a store node: %v", got)
	}
}
