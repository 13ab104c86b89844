package admin_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The packet IDs of timed-out jobs stay in use, but the worker is not slow, and its retained messages do not wait for them.
func TestNothingWaitsForJobsThatWereTakenBack(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const skipped, retained = 300, 600
		nodes, _ := clustertest.Form(t, 1, func(*cluster.Config) {})
		pub := clustertest.Dial(t, nodes[0], "pub", true, nil)
		for i := range retained {
			if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: fmt.Append(nil, "config/", i), Payload: []byte("x"), QoS: 1, Retain: true}, 0); err != nil {
				t.Fatal(err)
			}
		}
		newService(t, nodes[0], "work", view.QueueOptions{AckTimeoutS: 2, DeliveryLimit: 1}, skipped+1, nil)
		var got atomic.Int32
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
			URL: "mqtt://" + nodes[0].Addrs().MQTT, ClientID: "worker", SessionExpiry: 600, ManualAck: true,
			OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
				if got.Add(1) > skipped {
					_ = c.Ack(1, p.PacketID, mqtt.Success)
				}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Abort)
		for _, filter := range []string{"$share/work/work", "config/#"} {
			if _, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: filter, QoS: 1}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(session.DefaultSlowAfter + 5*time.Second)
			page, err := nodes[0].ClientList(t.Context(), view.Query{Limit: 9})
			if err != nil || slices.ContainsFunc(page.Items, func(c view.ClientInfo) bool { return c.State == view.ClientSlow }) {
				t.Errorf("a client is slow after subscribing to %s: %+v, %v", filter, page.Items, err)
			}
		}
		if n := got.Load() - skipped - 1; n != retained {
			t.Errorf("the worker got %d of %d retained messages", n, retained)
		}
	})
}
