package control

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestJudgeEphemeral(t *testing.T) {
	const level, gateway = local.KnownFeatureLevel, local.RoleGateway
	for _, c := range []struct {
		cluster, program uint32
		members          int
		role, code, says string
	}{
		{level, level, MaxEphemeral - 1, gateway, "", ""},
		{level, level, MaxEphemeral, gateway, view.CodeLimitExceeded, "limit"},
		{level + 1, level, 0, gateway, view.CodeConflict, "release"},
		{level, level, 0, local.RoleStore, view.CodeForbidden, "reserved"},
		{level, 0, 0, gateway, view.CodeForbidden, "reserved"}, // the request of a permanent node has no level
	} {
		v := &state.ControlView{FeatureLevel: c.cluster, Nodes: map[string]*state.NodeInfo{}}
		for i := range c.members {
			v.Nodes[fmt.Sprintf("edge~%012x", i)] = &state.NodeInfo{}
		}
		err := judgeEphemeral(v, &command.Node{ID: "edge~ffffffffffff", Roles: []string{c.role}, FeatureLevel: c.program})
		refusal := &view.Refusal{}
		if err != nil && !errors.As(err, &refusal) || refusal.Code != c.code || !strings.Contains(refusal.Detail, c.says) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
