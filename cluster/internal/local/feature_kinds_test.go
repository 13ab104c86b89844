package local_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestFeatureLevelsMatchTheTableOfKinds(t *testing.T) {
	for _, feature := range []struct {
		level uint32
		kinds []command.Kind
	}{
		{local.FeatureParts, []command.Kind{command.KindPart}},
		{local.FeatureRoster, []command.Kind{
			command.KindPutUsers, command.KindDropUser, command.KindEditRules, command.KindGiveBack,
		}},
		{local.FeatureTenants, []command.Kind{command.KindPutTenant, command.KindDropTenant, command.KindEditBans}},
		{local.FeatureShareTerms, []command.Kind{command.KindEndShare}},
		{local.FeatureSplits, []command.Kind{
			command.KindShardSplit, command.KindSplitChunk, command.KindFollow, command.KindPlanSplit,
			command.KindCommitSplit, command.KindAbortSplit, command.KindEndSplit, command.KindAdoptShards,
		}},
		{local.FeatureEphemeral, []command.Kind{command.KindForgetLanes, command.KindForgetNode}},
		{local.FeatureMQTTSN, []command.Kind{command.KindRegister, command.KindSetWill, command.KindEditTopics}},
		{local.FeatureStreams, []command.Kind{command.KindStream, command.KindSetCursor, command.KindQueue}},
		{local.FeatureImport, []command.Kind{command.KindImport}},
	} {
		for _, k := range feature.kinds {
			if k.FeatureLevel() != feature.level {
				t.Errorf("%s needs level %d, but its proposer checks level %d", k, k.FeatureLevel(), feature.level)
			}
		}
	}
	for k := range command.Kind(256) {
		if k.FeatureLevel() > local.KnownFeatureLevel {
			t.Errorf("%s needs level %d, which this version does not support", k, k.FeatureLevel())
		}
	}
}
