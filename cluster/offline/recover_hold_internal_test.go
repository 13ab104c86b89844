package offline

import (
	"bytes"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestHoldEndsIfAShardHasSeenTheFinalization(t *testing.T) {
	for _, tc := range []struct {
		held      uint32
		shard     command.ShardSettings
		finalized bool
	}{
		{13, command.ShardSettings{}, false},
		{13, command.ShardSettings{Guarantees: true}, true},
		{18, command.ShardSettings{Guarantees: true}, false},
		{18, command.ShardSettings{Guarantees: true, FeatureLevel: 24}, true},
		{25, command.ShardSettings{Guarantees: true, FeatureLevel: 25}, false},
		{25, command.ShardSettings{Guarantees: true, FeatureLevel: 26}, true},
	} {
		v := &state.ControlView{FeatureLevel: tc.held}
		v.Settings = map[string]string{setting.Hold(v).Key: setting.Hold(v).Value}
		shard := state.NewShard(1, state.Options{Settings: tc.shard})
		if err := shard.Load(emptyStore{}); err != nil {
			t.Fatal(err)
		}
		r := &Recovery{view: v, shards: []*recoverGroup{{mach: shard}}}
		ends := bytes.Equal(slices.Concat(r.holdCommands()...), command.AppendSet(nil, &command.Set{Setting: setting.NoHold()}))
		if ends != tc.finalized || (len(r.Plan.Warnings) > 0) != tc.finalized {
			t.Errorf("held at %d, finalized %v: the hold ends %v, with the warnings %q", tc.held, tc.finalized, ends, r.Plan.Warnings)
		}
	}
}
