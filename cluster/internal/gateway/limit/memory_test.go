package limit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func cachedBytes(n *cluster.Node) (sum int64) {
	for id := range n.Groups.View().Shards {
		sum += n.Groups.Replica(id + 1).State.Stats().HotBytes
	}
	return sum
}

func TestMemoryPressureEmptiesCachesFirst(t *testing.T) {
	t.Parallel()
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits = g.config()
	cfg.Limits.MemoryHigh = 400 << 20
	n, _ := clustertest.StartCounted(t, cfg)
	pub, away := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "away", false, nil)
	clustertest.Subscribe(t, away, "a/#", 1)
	if err := away.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	var want []string
	for i := range 40 {
		topic, payload := fmt.Sprintf("a/%02d", i), strings.Repeat("x", 2000+1000*i)
		clustertest.Send(t, pub, mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true})
		want = append(want, topic+"="+payload)
	}
	if cachedBytes(n) == 0 {
		t.Fatal("nothing is cached")
	}

	g.memory.Store(370 << 20)
	clustertest.WaitFor(t, 10*time.Second, "empty caches", func() string {
		if left := cachedBytes(n); left > 0 {
			return fmt.Sprint(left, " bytes")
		}
		return ""
	})
	clustertest.Publish(t, pub, "other", "publishers are not paused", 1)

	g.memory.Store(401 << 20)
	waitAlarm(t, n, "memory_high", true)
	var queued, retained clustertest.Inbox
	clustertest.Dial(t, n, "away", false, queued.OnMessage)
	queued.WaitFor(t, want...)
	clustertest.Subscribe(t, clustertest.Dial(t, n, "new", true, retained.OnMessage), "a/#", 1)
	retained.WaitFor(t, want...)
}
