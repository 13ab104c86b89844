package control

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestRemovalDoesNotEndAHold(t *testing.T) {
	v := &state.ControlView{FeatureLevel: 13, Settings: map[string]string{}, Nodes: map[string]*state.NodeInfo{}}
	for id, level := range map[string]uint32{"early": 14, "holder": 13, "gone": 13, "edge~0123456789ab": 13} {
		v.Nodes[id] = &state.NodeInfo{Node: command.Node{ID: id, FeatureLevel: level}, State: command.NodeReady}
	}
	v.Nodes["gone"].State = command.NodeRemoved
	if err := guardHold(v, "holder"); err != nil {
		t.Errorf("without a hold: %v", err)
	}
	hold := setting.Hold(v)
	v.Settings[hold.Key] = hold.Value
	if guardHold(v, "holder") == nil {
		t.Error("the last permanent node with the held level may be removed")
	}
	if err := guardHold(v, "early"); err != nil {
		t.Errorf("a node that was upgraded before the hold: %v", err)
	}
}

func TestRestoreBringsNoHold(t *testing.T) {
	v := &state.ControlView{FeatureLevel: 13}
	if cmds := settingsHere(v, [][]byte{command.AppendSet(nil, &command.Set{Setting: setting.Hold(v)})}); len(cmds) != 0 {
		t.Errorf("the restore commits %q", cmds)
	}
}
