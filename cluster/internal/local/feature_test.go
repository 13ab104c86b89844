package local_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestEveryKindHasASupportedFeatureLevel(t *testing.T) {
	for k := range command.Kind(256) {
		if k.FeatureLevel() > local.KnownFeatureLevel {
			t.Errorf("%s needs level %d, which this version does not support", k, k.FeatureLevel())
		}
	}
}
