package limit_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A new leader's view of the control group can be older than the settings of its shard.
func TestStaleViewKeepsTheFeatureLevelOfAShard(t *testing.T) {
	clustertest.Simulate(t, testStaleViewKeepsTheFeatureLevelOfAShard)
}

func testStaleViewKeepsTheFeatureLevelOfAShard(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n, _ := clustertest.StartCounted(t, cfg)
	shard, level := n.Groups.Replica(1).State, n.Groups.View().FeatureLevel
	reaches := func(level uint32) {
		clustertest.WaitFor(t, time.Minute, "the shard's feature level", func() string {
			if shard.Settings().FeatureLevel != level {
				return "not yet"
			}
			return ""
		})
	}
	reaches(level)
	newer := shard.Settings()
	newer.FeatureLevel++
	for _, lead := range n.Groups.LedShards() {
		lead.Propose(command.AppendConfigure(nil, &command.Configure{Settings: newer, KeepParked: true}))
	}
	reaches(level + 1)
	time.Sleep(3 * time.Second) // longer than the pause between two proposals
	if got := shard.Settings().FeatureLevel; got != level+1 {
		t.Errorf("the feature level fell to %d", got)
	}
}
