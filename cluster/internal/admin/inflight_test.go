package admin_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestInflightCountsWhatIsUnacknowledged: a session and the list of sessions show the messages that a client
// has not acknowledged, while it is connected to another node and after it has gone.
func TestInflightCountsWhatIsUnacknowledged(t *testing.T) {
	clustertest.Simulate(t, testInflightCountsWhatIsUnacknowledged)
}

func testInflightCountsWhatIsUnacknowledged(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	ctx := t.Context()
	deaf, err := clustertest.Connect(ctx, t, mqttc.Options{URL: "mqtt://" + gateway.Addrs().MQTT, ClientID: "deaf", SessionExpiry: 3600, ReceiveMaximum: 3, ManualAck: true})
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Abort()
	clustertest.Subscribe(t, deaf, "a", 1)
	pub := clustertest.Dial(t, store, "pub", true, nil)
	for range 5 {
		clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), QoS: 1})
	}
	want := func(connected bool) {
		t.Helper()
		clustertest.WaitFor(t, 20*time.Second, "three messages in flight", func() string {
			one, _, err := store.Admin.Session(ctx, "deaf", false)
			if err != nil || one.Connected != connected || one.Inflight != 3 {
				return fmt.Sprintf("%+v, %v", one, err)
			}
			list, err := store.Sessions(ctx, view.Query{Limit: 1})
			if err != nil || len(list.Items) != 1 || list.Items[0].Inflight != 3 {
				return fmt.Sprintf("list: %+v, %v", list.Items, err)
			}
			return ""
		})
	}
	want(true)
	deaf.Abort()
	want(false)
}
