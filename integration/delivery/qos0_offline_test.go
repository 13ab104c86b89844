package delivery

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestQoS0Offline: with settings.inbox.qos0_offline a durable session gets what was published with QoS 0
// while it was away, wills included, once and in order; one that comes and goes meanwhile gets nothing twice.
func TestQoS0Offline(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--set", "settings.inbox.qos0_offline=true"}})
	harness.WaitLeaders(t, c)
	away, here, plain := device.Connect(t, c.Nodes[0], "away"), device.Connect(t, c.Nodes[1], "here"), device.Connect(t, c.Nodes[2], "plain", device.Transient)
	for qos, b := range []*device.Device{plain, away, here} {
		b.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "q/#", QoS: byte(qos), RetainHandling: 2})
	}
	if err := away.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}

	const n = 300
	stop, restless := make(chan struct{}), make(chan []string)
	go func() { restless <- comeAndGo(t, c, "restless", "q/#", stop) }()
	publisher := device.Connect(t, c.Nodes[2], "publisher", device.Transient)
	var want []string
	for i := range n {
		want = append(want, strconv.Itoa(i))
		p := &mqtt.Publish{Topic: []byte("q/t"), Payload: []byte(want[i]), Retain: i%10 == 0}
		if _, err := publisher.Publish(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	}
	publisher.MustPublish(t, "q/t", "fence", 1)
	want = append(want, "fence")
	mortal := device.Connect(t, c.Nodes[0], "mortal", device.Transient, func(o *mqttc.Options) { o.Will = &mqtt.Will{Topic: "q/t", Payload: []byte("will")} })
	_ = mortal.Close() // it never fails
	want = append(want, "will")
	for _, b := range []*device.Device{here, plain, device.Connect(t, c.Nodes[2], "away")} {
		if diff := cmp.Diff(want, b.Wait(t, len(want))); diff != "" {
			t.Errorf("%s (-published +received):\n%s", b.ClientID(), diff)
		}
		for _, m := range b.Messages() {
			if m.QoS != 0 && string(m.Payload) != "fence" || m.Retain || m.Dup {
				t.Fatalf("%s got %s with QoS %d, DUP %v", b.ClientID(), m.Payload, m.QoS, m.Dup)
			}
		}
	}
	close(stop)
	got := <-restless
	seen := map[string]bool{}
	for _, p := range got {
		if seen[p] && p != "fence" {
			t.Errorf("%s came twice to who came and went", p)
		}
		seen[p] = true
	}
	t.Logf("who came and went got %d of %d", len(got), len(want))
}

// comeAndGo connects a durable session again and again until stop is closed, and returns what its connections
// got.
func comeAndGo(t *testing.T, c *harness.Cluster, id, filter string, stop <-chan struct{}) (got []string) {
	for i := 0; ; i++ {
		b, err := device.TryConnect(t, c.Nodes[i%len(c.Nodes)], id)
		if err != nil {
			t.Error(err)
			return nil
		}
		if i == 0 {
			b.MustSubscribe(t, mqtt.SubscribeFilter{Filter: filter, QoS: 1, RetainHandling: 2})
		}
		ended := false
		select {
		case <-stop:
			ended = true
		case <-time.After(5 * time.Millisecond):
		}
		_ = b.Close() // it never fails
		<-b.Done()
		got = append(got, b.Payloads()...)
		if ended {
			return got
		}
	}
}
