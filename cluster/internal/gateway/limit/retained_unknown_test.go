package limit_test

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestRetainedLimitHoldsWithoutAnAnswer(t *testing.T) {
	clustertest.Simulate(t, testRetainedLimitHoldsWithoutAnAnswer)
}

func testRetainedLimitHoldsWithoutAnAnswer(t *testing.T) {
	_, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.RetainedMaxMessages = 1 })
	pub := clustertest.Dial(t, gateway, "pub", true, nil)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), Payload: []byte("x"), QoS: 1, Retain: true})
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	outcome := make(chan session.Outcome, 1)
	m := &command.Message{Topic: []byte("b"), Payload: []byte("x"), QoS: 1, Retain: true}
	gateway.Gateway.Publish(expired, "", m, func(o session.Outcome) { outcome <- o })
	if o := <-outcome; o.Err == nil && !o.Code.Failed() {
		t.Error("a new topic was admitted at the limit, although no shard has answered")
	}
}
