package gateway_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestFetchSendsTheWindowOfAMember(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) { c.Settings.Shards = 1 })
		n := nodes[0]
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "c", ReceiveMaximum: 9, ManualAck: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Abort()
		clustertest.Subscribe(t, c, "$share/g/t", 1)
		clustertest.Publish(t, c, "t", "x", 1)
		time.Sleep(time.Second)
		info, _ := n.Groups.ServingReplica(1).State.Session(command.SessionKey{ClientID: "c"})
		request := wire.Ref(wire.Uint(nil, 0b111<<32|1), command.SessionRef{SessionKey: info.Key, Epoch: info.Epoch})
		pages := make(chan []byte)
		n.Gateway.HandleFetch("", append(request, 0, 1, 100), func(b []byte, _ error) { pages <- b }) // cursor, messages, bytes
		if page := <-pages; !bytes.HasSuffix(page, wire.Bool(wire.Uint(nil, 9), true)) {
			t.Errorf("the page %x does not end with the window", page)
		}
	})
}
