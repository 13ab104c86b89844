package control_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A session's record lists the filters whose retained messages it has yet to get. A client that acknowledges
// nothing can take it above 4 MiB within the default limits.
func TestSplitNamesARecordThatIsTooLarge(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n, _ := clustertest.StartCounted(t, cfg)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	for i := range 16 {
		clustertest.Send(t, pub, mqtt.Publish{Topic: fmt.Append(nil, "r/", i), Payload: make([]byte, 200<<10), QoS: 1, Retain: true})
	}
	c, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, ClientID: "big", SessionExpiry: 3600, ManualAck: true, ReceiveMaximum: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Subscribe(t, c, "r/#", 1)
	for i := range 50 {
		filters := make([]mqtt.SubscribeFilter, 100)
		for k := range filters {
			filters[k] = mqtt.SubscribeFilter{Filter: fmt.Sprint(i, "/", k, strings.Repeat("x", 1000)), QoS: 1}
		}
		if _, err := c.Subscribe(t.Context(), filters...); err != nil {
			t.Fatal(err)
		}
	}
	c.Abort()

	id := splitUntilAborted(t, n, `session "big"`)
	if _, err := n.EndSession(t.Context(), "big"); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, id, "done")
}
