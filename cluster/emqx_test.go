package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Two workers of MQTT 3.1.1 share jobs by $queue/. With mqtt.max_inflight the one that stalls holds only two.
func TestASlowMemberOfAQueueHoldsOnlyItsWindow(t *testing.T) {
	clustertest.Simulate(t, testASlowMemberOfAQueueHoldsOnlyItsWindow)
}

func testASlowMemberOfAQueueHoldsOnlyItsWindow(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	node, _ := clustertest.StartCounted(t, cfg)
	if _, err := node.ChangeSettings(t.Context(), map[string]string{"mqtt.max_inflight": "2"}, false); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, time.Minute, "the setting", func() string {
		if node.Limits().MaxInflight != 2 {
			return "it is not in force"
		}
		return ""
	})
	p := probe{T: t, node: node}
	slow, fast := p.open(mqtt.V311, "slow"), p.open(mqtt.V311, "fast")
	slow.Subscribe(t, 1, "$queue/jobs")
	fast.Subscribe(t, 1, "$queue/jobs")
	for range 20 {
		if !p.publish(&mqtt.Publish{Topic: []byte("jobs")}) {
			t.Fatal("a job is refused")
		}
	}
	for range 18 {
		fast.MustSend(t, &mqtt.Puback{PacketID: sessiontest.Expect[*mqtt.Publish](t, fast).PacketID})
	}

	_, err := node.BeginPublish(t.Context(), &view.Message{Topic: "$exclusive/jobs", QoS: 1})()
	if err == nil || !strings.Contains(err.Error(), "not supported") {
		t.Errorf("a publish to $exclusive/ by the HTTP API: %v", err)
	}
}
