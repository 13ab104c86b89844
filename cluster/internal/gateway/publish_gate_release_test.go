package gateway_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A retained QoS 2 message cannot reach the shard of one subscriber. Its publisher can still reconnect and
// publish, but its next retained message waits.
func TestUnroutedQoS2LocksNobodyOut_I13(t *testing.T) {
	clustertest.Simulate(t, testUnroutedQoS2LocksNobodyOut)
}

func testUnroutedQoS2LocksNobodyOut(t *testing.T) {
	nodes, _ := clustertest.Form(t, 1, nil)
	n, routing := nodes[0], nodes[0].Groups.Routing()
	shard := func(id string) uint32 { return routing.SessionShard(command.SessionKey{ClientID: id}) }
	id := "s"
	for shard(id) == shard("pub") || shard(id) == routing.TopicShard("", []byte("t")) {
		id += "s"
	}
	var slow, live clustertest.Inbox
	for _, c := range []*mqttc.Client{
		clustertest.Dial(t, n, id, false, slow.OnMessage), clustertest.Dial(t, n, "live", true, live.OnMessage),
	} {
		t.Cleanup(c.Abort)
		clustertest.Subscribe(t, c, "t", 1)
	}
	outcomes := make(chan error, 2)
	retain := func(c *mqttc.Client, payload string, qos byte) {
		_, err := c.Publish(t.Context(), &mqtt.Publish{Topic: []byte("t"), Payload: []byte(payload), QoS: qos, Retain: true})
		outcomes <- err
	}
	first := clustertest.Dial(t, n, "pub", false, nil)
	release := clustertest.HoldLane(n, shard(id))
	defer release()
	go retain(first, "old", 2)
	live.WaitFor(t, "t=old")
	first.Abort()
	<-outcomes

	second := clustertest.Dial(t, n, "pub", true, nil)
	defer second.Abort()
	clustertest.Publish(t, second, "other", "x", 1)
	go retain(second, "new", 1)
	time.Sleep(200 * time.Millisecond)
	if n.Gateway.Ordering() != 0 {
		t.Error("the new retained message did not wait")
	}
	release()
	if err := <-outcomes; err != nil {
		t.Fatal(err)
	}
	slow.WaitFor(t, "t=old", "t=new")
}
