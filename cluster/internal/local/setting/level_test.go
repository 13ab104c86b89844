package setting_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// The tests of the state machine have their own copy of the levels, so that they build without the cluster.
func TestStateTestsUseTheRulesOfTheNodes(t *testing.T) {
	if statetest.CurrentLevel != local.KnownFeatureLevel {
		t.Errorf("statetest.CurrentLevel is %d, want %d", statetest.CurrentLevel, local.KnownFeatureLevel)
	}
	for level := uint32(25); level <= local.KnownFeatureLevel; level++ {
		want := setting.Current(&state.ControlView{FeatureLevel: level})
		got := statetest.WithRules(command.ShardSettings{
			FeatureLevel: level, InboxOverflow: want.InboxOverflow, ShareReturnS: want.ShareReturnS,
			ShareStrategy: want.ShareStrategy, MaxKeptResults: want.MaxKeptResults, BroadcastThreshold: want.BroadcastThreshold,
			DelayedMaxMessages: want.DelayedMaxMessages, DelayedMaxBytes: want.DelayedMaxBytes,
			ShareMaxMessages: want.ShareMaxMessages, ShareMaxBytes: want.ShareMaxBytes,
		})
		if got != want {
			t.Errorf("level %d: the tests use\n%+v\nand the nodes use\n%+v", level, got, want)
		}
	}
}
