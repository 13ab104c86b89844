package gateway_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The member with the small Maximum Packet Size reads from a local replica, and then from another node.
func TestSharePassesOnLargeMessages_I16(t *testing.T) {
	clustertest.Simulate(t, testSharePassesOnLargeMessages)
}

func testSharePassesOnLargeMessages(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	pub := clustertest.Dial(t, store, "pub", true, nil)
	defer pub.Abort()
	for i, n := range []*cluster.Node{store, gateway} {
		c, topic := newCrew(t), fmt.Sprint("jobs", i)
		small, err := clustertest.Connect(t.Context(), t, mqttc.Options{
			URL: "mqtt://" + n.Addrs().MQTT, ClientID: "small-" + topic, Clean: true,
			EditConnect: func(p *mqtt.Connect) { p.MaximumPacketSize = 512 },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(small.Abort)
		clustertest.Subscribe(t, small, "$share/g/"+topic, 2)
		c.member(n, "big-"+topic, true, "$share/g/"+topic, 2)
		for k := range 12 { // the sizes fall, so the share cannot foresee the refusals
			clustertest.Publish(t, pub, topic, strings.Repeat("x", 1000-k), byte(1+k/6))
		}
		c.await("x", 12)
		c.once("x")
	}
}

func TestShareCountsDiscardedQoS2_I16(t *testing.T) {
	clustertest.Simulate(t, testShareCountsDiscardedQoS2)
}

func testShareCountsDiscardedQoS2(t *testing.T) {
	n, reg := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	c := newCrew(t)
	m := c.deaf(n, "m", true, "$share/g/jobs", 2)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	defer pub.Abort()
	clustertest.Publish(t, pub, "jobs", "x", 2)
	c.await("x", 1)
	m.Abort()
	clustertest.WaitFor(t, 15*time.Second, "one discarded message", func() string {
		if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "share_uncertain"); got != 1 {
			return fmt.Sprint(got)
		}
		return ""
	})
}
