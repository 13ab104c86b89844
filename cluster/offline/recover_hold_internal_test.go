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
	v := &state.ControlView{FeatureLevel: 13}
	v.Settings = map[string]string{setting.Hold(v).Key: setting.Hold(v).Value}
	for _, finalized := range []bool{false, true} {
		shard := state.NewShard(1, state.Options{Settings: command.ShardSettings{Guarantees: finalized}})
		if err := shard.Load(emptyStore{}); err != nil {
			t.Fatal(err)
		}
		r := &Recovery{view: v, shards: []*recoverGroup{{mach: shard}}}
		ends := bytes.Equal(slices.Concat(r.holdCommands()...), command.AppendSet(nil, &command.Set{Setting: setting.NoHold()}))
		if ends != finalized || (len(r.Plan.Warnings) > 0) != finalized {
			t.Errorf("finalized %v: the hold ends %v, with the warnings %q", finalized, ends, r.Plan.Warnings)
		}
	}
}
