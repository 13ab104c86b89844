package stream

import (
	"errors"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// state.ErrNoStream would end the subscription of a client that has just come from another node.
func TestNodeThatLagsBehindAnUpgradeReportsNoDeletion(t *testing.T) {
	r := &Reader{groups: grouptest.AtLevel(t, local.FeatureStreams-1)}
	_, err := r.ReadLeader(t.Context(), state.StreamRef{Key: "$stream/s", ID: 1}, state.StreamPosition{}, 1, 1)
	if !errors.Is(err, local.ErrNoLeader) {
		t.Errorf("got %v", err)
	}
}
