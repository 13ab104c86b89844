package gateway

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/route"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// TestConnectFlagsNeedTheirLevels: a Connect asks before it takes a session over, and requests separate copies, from
// the feature level on at which all replicas know that. An older replica would ignore the flag and diverge.
func TestConnectFlagsNeedTheirLevels(t *testing.T) {
	for level, want := range map[uint32][2]bool{
		local.FeatureAskFirst - 1: {false, false}, local.FeatureAskFirst: {true, false},
		local.FeatureSeparateCopies - 1: {true, false}, local.FeatureSeparateCopies: {true, true},
	} {
		gw, l := atLevel(t, level)
		gw.lease, gw.routes = lease.New(), route.NewTable()
		gw.lease.Extend(time.Now(), time.Hour)
		gw.routes.Whole.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // nobody sends what the lane holds
		cmd := &command.Connect{Key: command.SessionKey{ClientID: "c"}, Node: "n1", SeparateCopies: true}
		if _, err := gw.takeSession(ctx, gw.groups.Routing(), cmd, session.Arrival{}); err == nil {
			t.Fatal("connected without a shard")
		}
		var got command.Connect
		if c := inLane(t, l); got.Decode(c.Payload) != nil || [2]bool{got.AskFirst, got.SeparateCopies} != want {
			t.Errorf("level %d: %+v", level, got)
		}
	}
}
