package limit_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestRetainedLimitAtAGateway: the limit is that of all shards together, also where none of them has a
// replica; a topic that has a message keeps its place.
func TestRetainedLimitAtAGateway(t *testing.T) { clustertest.Simulate(t, testRetainedLimitAtAGateway) }

func testRetainedLimitAtAGateway(t *testing.T) {
	_, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.RetainedMaxMessages = 2 })
	pub := clustertest.Dial(t, gateway, "pub", true, nil)
	keep := func(c *mqttc.Client, topic string) mqtt.ReasonCode {
		return clustertest.Send(t, c, mqtt.Publish{Topic: []byte(topic), Payload: []byte("x"), QoS: 1, Retain: true})
	}
	for i := range 10 {
		if code := keep(pub, fmt.Sprint("r/", i)); (code == mqtt.QuotaExceeded) != (i >= 2) {
			t.Errorf("message %d: %v", i, code)
		}
	}
	if code := keep(pub, "r/1"); code == mqtt.QuotaExceeded {
		t.Error("a message that replaces one was refused")
	}
}

func TestRaisedRetainedLimitAppliesAtOnce(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, _ := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
		device := clustertest.Dial(t, n, "device", true, nil)
		for _, limit := range []string{"1", "100", "1", "100"} {
			if _, err := n.ChangeSettings(t.Context(), map[string]string{"retained.max_payload": limit}, false); err != nil {
				t.Fatal(err)
			}
			if code := sendRetained(t, device, "a", "value", 1); code.Failed() != (limit == "1") {
				t.Errorf("with a limit of %s: %s", limit, code)
			}
			time.Sleep(time.Second)
		}
	})
}

// One shard counts all messages itself, so it must let the returning client pass too.
func TestRetainedLimitAdmitsReturningClients(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Settings.Shards, cfg.Settings.RetainedMaxMessages = 1, 2
		n, _ := clustertest.StartCounted(t, cfg)
		device, other := clustertest.Dial(t, n, "device", true, nil), clustertest.Dial(t, n, "other", true, nil)
		for i, step := range []struct {
			by             *mqttc.Client
			topic, payload string
			refused        bool
		}{
			{device, "a", "1", false}, {device, "b", "1", false}, {device, "a", "", false}, {device, "b", "", false},
			{other, "c", "1", false}, {other, "d", "1", false}, {other, "a", "1", true},
			{device, "a", "2", false}, {device, "b", "2", true},
		} {
			if code := sendRetained(t, step.by, step.topic, step.payload, 1); code.Failed() != step.refused {
				t.Errorf("step %d: %s", i, code)
			}
		}
	})
}

// TestLimitsOfRetainedMessages: the size and the number of them.
func TestLimitsOfRetainedMessages(t *testing.T) {
	clustertest.Simulate(t, testLimitsOfRetainedMessages)
}

func testLimitsOfRetainedMessages(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.RetainedMaxPayload, cfg.Settings.RetainedMaxMessages = 10, 5
	n, reg := clustertest.StartCounted(t, cfg)
	var live clustertest.Inbox
	pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "sub", true, live.OnMessage)
	clustertest.Subscribe(t, sub, "big/#", 0)
	retain := func(topic, payload string, qos byte) mqtt.ReasonCode {
		t.Helper()
		return clustertest.Send(t, pub, mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos, Retain: true})
	}
	if code := retain("big/1", "12345678901", 1); code != mqtt.QuotaExceeded {
		t.Errorf("11 bytes: code %s, want 0x97", code)
	}
	if got := clustertest.Counter(t, reg, "flotilla_publish_refused_total", "too_large"); got != 1 {
		t.Errorf("publish_refused_total{too_large} is %v", got)
	}
	retain("big/0", "12345678901", 0)
	live.WaitFor(t, "big/0=12345678901") // the refused one reached nobody
	if code := retain("big/2", "1234567890", 1); code.Failed() {
		t.Errorf("10 bytes: code %s", code)
	}
	for i := range 4 {
		if code := retain(fmt.Sprint("t/", i), "x", 1); code.Failed() {
			t.Fatalf("message %d: code %s", i+2, code)
		}
	}
	if code := retain("t/more", "x", 1); code != mqtt.QuotaExceeded {
		t.Errorf("beyond the limit: code %s, want 0x97", code)
	}
	if code := retain("t/more", "x", 2); code != mqtt.QuotaExceeded {
		t.Errorf("beyond the limit, QoS 2: code %s, want 0x97", code)
	}
	if got := clustertest.Counter(t, reg, "flotilla_publish_refused_total", "retained_full"); got != 2 {
		t.Errorf("publish_refused_total{retained_full} is %v", got)
	}
	if code := retain("t/0", "new", 1); code.Failed() {
		t.Errorf("another value of a topic that is there: code %s", code)
	}
	if code := retain("t/1", "", 1); code.Failed() {
		t.Errorf("delete: code %s", code)
	}
	if code := retain("t/more", "x", 1); code.Failed() {
		t.Errorf("in the place of a deleted one: code %s", code)
	}
}
