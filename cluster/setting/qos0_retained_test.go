package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestOnlyUpgradedClustersQueueRetainedQoS0(t *testing.T) {
	cfg, v := local.DefaultConfig(), &state.ControlView{Settings: map[string]string{}, FeatureLevel: local.FeatureDirectQoS0 - 1}
	d, _ := named("inbox.qos0_retained")
	if !QueuesRetainedQoS0(v) || Stored(&cfg, v, &d) != "true" || d.Supported(v, "false") == nil {
		t.Error("an upgraded cluster must have the setting on until its level has risen")
	}
	for _, s := range FormedWith(&cfg) {
		v.Settings[s.Key] = s.Value
	}
	if QueuesRetainedQoS0(v) {
		t.Error("a new cluster has the setting on")
	}
}
