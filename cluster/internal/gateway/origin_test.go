package gateway_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestWillOfALostNodeGoesOnce_I15: the node of a session is killed; its will is
// published by the session's shard, to plain subscribers and to one of a share.
func TestWillOfALostNodeGoesOnce_I15(t *testing.T) {
	clustertest.Simulate(t, testWillOfALostNodeGoesOnce)
}

func testWillOfALostNodeGoesOnce(t *testing.T) {
	nodes, cfgs := clustertest.Form(t, 3, nil)
	c := newCrew(t)
	plain := clustertest.Dial(t, nodes[0], "plain", true, c.note("plain"))
	defer plain.Abort()
	clustertest.Subscribe(t, plain, "wills/#", 2)
	for i, n := range nodes[:2] {
		c.member(n, fmt.Sprint("share", i), i == 0, "$share/w/wills/#", 2)
	}
	const wills = 20
	for i := range wills {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		opt := mqttc.Options{URL: "mqtt://" + nodes[2].Addrs().MQTT, ClientID: fmt.Sprint("will", i), Clean: true}
		opt.Will = &mqtt.Will{Topic: fmt.Sprint("wills/", i), Payload: []byte(fmt.Sprint("w", i)), QoS: byte(i % 3)}
		m, err := clustertest.Connect(ctx, t, opt)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(m.Abort)
	}
	nodes[2].Kill()
	defer func() { nodes[2] = clustertest.Start(t, cfgs[2]); clustertest.WaitReady(t, nodes...) }() // for the cleanup
	clustertest.WaitFor(t, 30*time.Second, "all wills", func() string {
		if by := c.by(); by["plain"] < wills || by["share0"]+by["share1"] < wills {
			return fmt.Sprint("got ", by)
		}
		return ""
	})
	clustertest.Publish(t, plain, "wills/end", "end", 2) // a fence
	clustertest.WaitFor(t, 10*time.Second, "the fence", func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.got["end"]) == 2 {
			return ""
		}
		return fmt.Sprint(c.got["end"])
	})
	if by := c.by(); by["plain"] != wills+1 || by["share0"]+by["share1"] != wills+1 {
		t.Errorf("%d wills and a fence came as %v", wills, by)
	}
}
