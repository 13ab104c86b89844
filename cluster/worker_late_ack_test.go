package cluster_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestLatePubackAfterACleanStartFinishesNoOtherJob(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
		n, ctx := nodes[0], t.Context()
		succeeds(n.DeclareQueue(ctx, view.NewQueue{Name: "q", Filter: "job"}))(t)
		succeeds(n.BeginPublish(ctx, &view.Message{Topic: "job", QoS: 1})())(t)
		take := func(clean bool) (*mqttc.Client, uint16) {
			ids := make(chan uint16, 1)
			c := succeeds(clustertest.Connect(ctx, t, mqttc.Options{
				URL: "mqtt://" + n.Addrs().MQTT, ClientID: "w", Clean: clean, SessionExpiry: 3600, ManualAck: true,
				OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { ids <- p.PacketID },
			}))(t)
			t.Cleanup(c.Abort)
			clustertest.Subscribe(t, c, "$share/q/job", 1)
			return c, <-ids
		}
		_, late := take(true)
		c, id := take(true)
		succeeds(0, c.Ack(1, late, mqtt.Success))(t)
		if time.Sleep(time.Second); shareNamed(t, n, "q").Queue != 1 {
			t.Fatalf("a PUBACK for packet %d of the previous session has finished a job", late)
		}
		c, resent := take(false)
		if resent != id { // v5:MQTT-4.4.0-1
			t.Fatalf("packet %d is resent as packet %d", id, resent)
		}
		succeeds(0, c.Ack(1, id, mqtt.Success))(t)
		eventuallyEqual(t, "the queue", 0, func() int { return int(shareNamed(t, n, "q").Queue) })
	})
}
