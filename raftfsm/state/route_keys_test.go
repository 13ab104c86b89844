package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Gateways of feature level 25 cannot decode an order key. They all get it when the level rises.
func TestRoutesGetOrderKeysWithTheFeatureLevel_I56(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: 25}})
	r.one(command.OK, queueCmd(command.Queue{Op: command.QueueDeclare, Options: command.QueueOptions{ExplicitAck: true, OrderKey: "2,3"}}))
	if routes := r.fx.Routes; len(routes) != 1 || routes[0].Groups[0].Keyed {
		t.Fatalf("the routes of level 25 are %+v", routes)
	}
	r.upgrade()
	if routes := r.fx.Routes; len(routes) != 1 || !routes[0].Groups[0].Keyed || routes[0].Groups[0].KeyLevels != 0b110 {
		t.Fatalf("the upgrade has changed the routes %+v", routes)
	}
}
