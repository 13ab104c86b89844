package limit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A queue that fills the disk follows its overflow policy, and other topics are served.
func TestQueueThatFillsTheDisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ policy, filter, name string }{
		{"drop_oldest", "a", `session "sub"`}, {"refuse", "a", `session "sub"`}, {"refuse", "$share/g/a", `subscription "$share/g/a"`},
	} {
		clustertest.SimulateSubtest(t, c.policy+" "+c.filter, func(t *testing.T) {
			var g gauges
			cfg := clustertest.Config(t, t.TempDir())
			cfg.Limits, cfg.Settings.Shards, cfg.Settings.InboxOverflow, cfg.Settings.InboxMaxBytes = g.config(), 1, c.policy, 1<<30
			n, _ := clustertest.StartCounted(t, cfg)
			pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "sub", false, nil)
			clustertest.Subscribe(t, sub, c.filter, 1)
			clustertest.Subscribe(t, sub, "#", 0) // adds nothing to the queue
			sub.Abort()
			g.disk.Store(2500)
			waitAlarm(t, n, "disk_short", true)
			clustertest.WaitFor(t, time.Minute, "the policy to apply", func() string {
				refused := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), Payload: []byte("x"), QoS: 1}) == mqtt.QuotaExceeded
				shrunk := n.Groups.Replica(1).State.Settings().InboxMaxBytes < 1<<30
				reasons := fmt.Sprint(n.Status(t.Context()).Reasons)
				if refused != (c.policy == "refuse") || shrunk == refused || !strings.Contains(reasons, c.name) {
					return fmt.Sprintln("refused", refused, "shrunk", shrunk, reasons)
				}
				return ""
			})
			if clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("b"), QoS: 1}) == mqtt.QuotaExceeded {
				t.Error("another topic is refused")
			}
			g.disk.Store(1 << 30)
			waitAlarm(t, n, "disk_short", false)
		})
	}
}

// A stream at its size limit takes no more space. It would never shrink either, so a refusal would not end.
func TestStreamAtItsLimitIsNotRefused(t *testing.T) {
	clustertest.Simulate(t, testStreamAtItsLimitIsNotRefused)
}

func testStreamAtItsLimitIsNotRefused(t *testing.T) {
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits, cfg.Settings.Shards = g.config(), 1
	n, _ := clustertest.StartCounted(t, cfg)
	for name, size := range map[string]uint64{"small": 1000, "large": 1 << 30} {
		if _, err := n.CreateStream(t.Context(), view.NewStream{Name: name, Filter: name, MaxBytes: size}); err != nil {
			t.Fatal(err)
		}
	}
	pub := clustertest.Dial(t, n, "pub", true, nil)
	refused := func(topic string) bool {
		return clustertest.Send(t, pub, mqtt.Publish{Topic: []byte(topic), Payload: make([]byte, 600), QoS: 1}) == mqtt.QuotaExceeded
	}
	g.disk.Store(2500)
	waitAlarm(t, n, "disk_short", true)
	refused("small")
	clustertest.WaitFor(t, time.Minute, "the growing stream to be refused", func() string {
		if !refused("large") {
			return "accepted"
		}
		return ""
	})
	if refused("small") {
		t.Error("a stream that cannot grow is refused")
	}
}
