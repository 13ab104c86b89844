package gateway_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A device publishes to a busy shard, and its connection closes before the PUBACK.
func TestLingeringPublishIsNotOvertaken(t *testing.T) {
	for _, by := range []string{"will", "reconnect", "takeover"} {
		clustertest.SimulateSubtest(t, by, func(t *testing.T) { testLingeringPublish(t, by) })
	}
}

func testLingeringPublish(t *testing.T, by string) {
	const probes, perProbe = 8, 12
	nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Raft.MaxLinger = 30 * time.Millisecond })
	var mu sync.Mutex
	got := map[string]string{}
	reader := clustertest.Dial(t, nodes[2], "reader", false, func(_ *mqttc.Client, p *mqtt.Publish) {
		mu.Lock()
		defer mu.Unlock()
		got[string(p.Topic)] += string(p.Payload)
	})
	defer reader.Abort()
	clustertest.Subscribe(t, reader, "+", 1)
	devices := make([]*mqttc.Client, probes*perProbe)
	for i := range devices {
		o := mqttc.Options{URL: "mqtt://" + nodes[1].Addrs().MQTT, ClientID: fmt.Sprint("device", i), Clean: true}
		if by == "will" {
			o.Will = &mqtt.Will{Topic: o.ClientID, Payload: []byte("3"), QoS: 1}
		}
		c, err := clustertest.Connect(t.Context(), t, o)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Abort()
		clustertest.Publish(t, c, o.ClientID, "1", 1) // a first publish never lingers
		devices[i] = c
	}
	time.Sleep(time.Second)
	var closed []string
	for i, c := range devices {
		id := c.ClientID()
		if _, err := c.Send(t.Context(), &mqtt.Publish{Topic: []byte(id), Payload: []byte("2"), QoS: 1}, 0); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(100 * time.Microsecond); (i+1)%perProbe != 0 {
			continue
		}
		if closed = append(closed, id); by != "takeover" {
			if err := c.Disconnect(t.Context(), mqtt.DisconnectWithWill); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Millisecond) // for the commit, so that the next CONNECT is no takeover
		}
		if by != "will" {
			next := clustertest.Dial(t, nodes[2], id, true, nil)
			defer next.Abort()
			clustertest.Publish(t, next, id, "3", 1)
		}
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(time.Second)
	mu.Lock()
	defer mu.Unlock()
	for _, id := range closed {
		if got[id] != "123" {
			t.Errorf("the messages of %s arrived as %s", id, got[id])
		}
	}
}
