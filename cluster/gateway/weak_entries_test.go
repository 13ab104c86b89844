package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A retained QoS 0 message waits in the backlog of a subscriber that then reconnects.
func TestPassedWeakEntryDoesNotReturnAfterAReconnect_I4(t *testing.T) {
	for _, passed := range []bool{false, true} {
		clustertest.SimulateSubtest(t, fmt.Sprint("passed=", passed), func(t *testing.T) { testWeakEntryAfterAReconnect(t, passed) })
	}
}

func testWeakEntryAfterAReconnect(t *testing.T, passed bool) {
	n, _ := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	send := func(p mqtt.Publish) {
		c := clustertest.Dial(t, n, "device", true, nil)
		clustertest.Send(t, c, p)
		time.Sleep(500 * time.Millisecond)
		c.Abort()
	}
	var before, after clustertest.Inbox
	stalled, err := clustertest.Connect(t.Context(), t, mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, ClientID: "backend", SessionExpiry: 3600, ReceiveMaximum: 1, ManualAck: true,
		OnMessage: before.OnMessage,
	})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Subscribe(t, stalled, "#", 1)
	send(mqtt.Publish{Topic: []byte("job"), Payload: []byte("1"), QoS: 1})
	send(mqtt.Publish{Topic: []byte("job"), Payload: []byte("2"), QoS: 1})
	send(mqtt.Publish{Topic: []byte("state"), Payload: []byte("old"), Retain: true})
	want := []string{"job=1", "job=2", "state=old", "job=3"}
	if passed {
		send(mqtt.Publish{Topic: []byte("state"), Payload: []byte("new")})
		before.WaitFor(t, "job=1", "state=new")
		want = []string{"job=1", "job=2", "job=3"}
	}
	stalled.Abort()
	send(mqtt.Publish{Topic: []byte("job"), Payload: []byte("3"), QoS: 1})
	resumed := clustertest.Dial(t, n, "backend", false, after.OnMessage)
	defer resumed.Abort()
	after.WaitFor(t, want...)
}
