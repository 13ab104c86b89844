package gateway_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestLatePublishDoesNotReplaceItsWill_I15 holds a retained publish in its lane until the will of the same
// connection has been delivered.
func TestLatePublishDoesNotReplaceItsWill_I15(t *testing.T) {
	clustertest.Simulate(t, testLatePublishDoesNotReplaceItsWill)
}

func testLatePublishDoesNotReplaceItsWill(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	routing := gateway.Groups.Routing()
	for qos := range byte(2) {
		id, topic := fmt.Sprint("device", qos), fmt.Sprint("status", qos)
		shard := routing.TopicShard("", []byte(topic))
		for routing.SessionShard(command.SessionKey{ClientID: id}) == shard {
			id += "x"
		}
		var live, later clustertest.Inbox
		var online atomic.Bool
		clustertest.Subscribe(t, clustertest.Dial(t, store, "live"+id, true, func(c *mqttc.Client, p *mqtt.Publish) {
			online.CompareAndSwap(false, string(p.Payload) == "online")
			live.OnMessage(c, p)
		}), topic, 1)
		will := &mqtt.Will{Topic: topic, Payload: []byte("offline"), QoS: 1, Retain: true}
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + gateway.Addrs().MQTT, ClientID: id, Clean: true, Will: will})
		if err != nil {
			t.Fatal(err)
		}
		clustertest.Publish(t, c, "other", "", 1)
		release := clustertest.HoldLane(gateway, shard)
		late := &mqtt.Publish{Topic: []byte(topic), Payload: []byte("online"), QoS: qos, PacketID: 9 * uint16(qos), Retain: true}
		if err := errors.Join(c.Write(late), c.Flush(t.Context()), c.Close()); err != nil {
			t.Fatal(err)
		}
		live.WaitFor(t, topic+"=offline")
		release()
		clustertest.Publish(t, clustertest.Dial(t, gateway, "marker"+id, true, nil), topic, "marker", 1)
		live.WaitFor(t, topic+"=offline", topic+"=marker")
		if online.Load() {
			t.Fatalf("QoS %d: the late message was delivered after the will", qos)
		}
		clustertest.Subscribe(t, clustertest.Dial(t, store, "later"+id, true, later.OnMessage), topic, 1)
		later.WaitFor(t, topic+"=offline")
	}
}
