package cluster

import (
	"errors"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestOlderProgramDoesNotStart(t *testing.T) {
	for level, want := range map[uint32]error{0: nil, local.KnownFeatureLevel: nil, local.KnownFeatureLevel + 1: local.ErrIdentity} {
		if err := understands(&state.ControlView{FeatureLevel: level}); !errors.Is(err, want) {
			t.Errorf("level %d: %v", level, err)
		}
	}
}
