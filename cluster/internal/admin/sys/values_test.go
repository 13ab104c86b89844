package sys

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestSysNamesNobodyWhoWasRemoved: $SYS lists the nodes of the cluster, not all that ever were in it.
func TestSysNamesNobodyWhoWasRemoved(t *testing.T) {
	groups := grouptest.AtLevel(t, local.KnownFeatureLevel)
	v := *groups.View()
	v.Nodes = map[string]*state.NodeInfo{
		"n1": {Node: command.Node{ID: "n1"}, State: command.NodeReady, Up: true},
		"n2": {Node: command.Node{ID: "n2"}, State: command.NodeRemoved},
	}
	l := new(valueList)
	(&Topics{Node: groups.Node, groups: groups, sums: newSums()}).members(l, &v, new(view.Status))
	for _, m := range l.messages {
		if strings.Contains(string(m.Topic)+string(m.Payload), "n2") {
			t.Errorf("%s: %s", m.Topic, m.Payload)
		}
	}
}
