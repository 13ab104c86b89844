package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestGatewayWithoutReplicaKnowsFanOut(t *testing.T) {
	clustertest.Simulate(t, testGatewayWithoutReplicaKnowsFanOut)
}

func testGatewayWithoutReplicaKnowsFanOut(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	expect := func(topic string, qos byte, want uint64) {
		t.Helper()
		clustertest.WaitFor(t, time.Minute, fmt.Sprint("a fan-out of ", want, " for ", topic), func() string {
			if got := gateway.Gateway.FanOut("", &command.Message{Topic: []byte(topic), QoS: qos}); got != want {
				return fmt.Sprint("got ", got)
			}
			return ""
		})
	}
	clustertest.Subscribe(t, clustertest.Dial(t, store, "clean", true, nil), "fleet/#", 1)
	var last *mqttc.Client
	for i := range 16 {
		last = clustertest.Dial(t, store, fmt.Sprint("device", i), false, nil)
		clustertest.Subscribe(t, last, "fleet/#", 1)
		if i < 9 {
			clustertest.Subscribe(t, last, "fleet/a", 1)
		}
	}
	expect("fleet/a", 1, 16+8)
	expect("fleet/b", 1, 16)
	expect("fleet/b", 0, 0)
	expect("other", 1, 0)
	last.Abort()
	expect("fleet/b", 1, 8)
}
