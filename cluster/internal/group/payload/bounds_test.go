package payload_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const freeMin = 1 << 20

// smallDisk starts a node whose disk always has free bytes above disk_free_min.
func smallDisk(t *testing.T, free *atomic.Int64) (n *cluster.Node, count func(name, reason string) float64) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Lease.LostAfter = 2, 30*time.Second
	cfg.Limits = cluster.LimitsConfig{DiskFreeMin: freeMin, DiskFree: func() (int64, error) { return freeMin + free.Load(), nil }}
	n, reg := clustertest.StartCounted(t, cfg)
	return n, func(name, reason string) float64 { return clustertest.Counter(t, reg, name, reason) }
}

// TestStalledSubscriberPaysForItsFiles: the spool fills with the payloads of a subscriber that acknowledges
// nothing. The node disconnects it, and acknowledges every publish.
func TestStalledSubscriberPaysForItsFiles(t *testing.T) {
	var free atomic.Int64
	free.Store(4 << 20)
	n, _ := smallDisk(t, &free)
	release := make(chan struct{})
	defer close(release)
	stalled, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, ClientID: "stalled", Clean: true, ReceiveMaximum: 1,
		OnMessage: func(*mqttc.Client, *mqtt.Publish) { <-release },
	})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Subscribe(t, stalled, "picture", 1)
	camera := clustertest.Dial(t, n, "camera", true, nil)
	picture := mqtt.Publish{Topic: []byte("picture"), Payload: randomPayload(1<<20, 1), QoS: 1}
	for i := range 8 {
		if code := clustertest.Send(t, camera, picture); code.Failed() {
			t.Fatalf("picture %d: %v", i, code)
		}
	}
	clustertest.WaitFor(t, 10*time.Second, "the subscriber to be disconnected", func() string {
		if got := n.Gateway.Server().Stats().Connections; got != 1 {
			return fmt.Sprint(got, " connections")
		}
		return ""
	})
}

// A refusal with 0x97 would lose the message, because common libraries report it as sent.
func TestPayloadThatDoesNotFitWaitsForSpace(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(4 << 20)
		n, count := smallDisk(t, &free)
		camera := clustertest.Dial(t, n, "camera", true, nil)
		picture := mqtt.Publish{Topic: []byte("picture"), Payload: randomPayload(3<<20, 1)}
		clustertest.Send(t, camera, picture)
		clustertest.Publish(t, camera, "small", "x", 1) // QoS 0 is dropped, and the connection is still usable

		picture.QoS = 1
		outcome := make(chan error, 1)
		go func() {
			_, err := camera.Publish(t.Context(), &picture)
			outcome <- err
		}()
		if time.Sleep(5 * time.Second); len(outcome) > 0 {
			t.Fatalf("the publish has not waited: %v", <-outcome)
		}
		free.Store(1 << 30)
		if time.Sleep(3 * time.Second); len(outcome) == 0 || <-outcome == nil {
			t.Fatal("the connection must close without an acknowledgement, so that the client resends the payload")
		}
		if code := clustertest.Send(t, clustertest.Dial(t, n, "camera", true, nil), picture); code.Failed() {
			t.Errorf("the resent payload: %v", code)
		}
		refused, dropped := count("flotilla_publish_refused_total", "disk_low"), count("flotilla_messages_dropped_total", "disk_low")
		if refused != 1 || dropped != 1 {
			t.Errorf("%v refused and %v dropped as disk_low, want 1 of each", refused, dropped)
		}
	})
}

// TestRetainedPayloadWithoutSpace: clean sessions read it from its shard. Durable sessions in another shard wait
// for space, and get their other messages meanwhile.
func TestRetainedPayloadWithoutSpace(t *testing.T) {
	var free atomic.Int64
	free.Store(1 << 30)
	n, _ := smallDisk(t, &free)
	firmware := randomPayload(1<<20, 2)
	pub := clustertest.Dial(t, n, "release", true, nil)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("fw/large"), Payload: firmware, QoS: 1, Retain: true})
	clustertest.WaitFor(t, time.Minute, "the publisher's file to be deleted", func() string {
		if names, _ := n.FS().List(n.FS().PathJoin(n.Cfg.DataDir, "payloads")); len(names) > 0 {
			return fmt.Sprint(names)
		}
		return ""
	})
	free.Store(1 << 20)

	book := &payloadBook{got: map[string]int{}}
	var now, later []string
	for i := range 8 {
		who, clean := fmt.Sprint("device-", i), i == 0
		c := clustertest.Dial(t, n, who, clean, book.note(who))
		clustertest.Subscribe(t, c, "fw/#", 1)
		now = append(now, payloadEntry(who, "fw/small", []byte("x")))
		if entry := payloadEntry(who, "fw/large", firmware); clean || n.Groups.TopicShard("", []byte(who)) == n.Groups.TopicShard("", []byte("fw/large")) {
			now = append(now, entry)
		} else {
			later = append(later, entry)
		}
	}
	clustertest.Publish(t, pub, "fw/small", "x", 1)
	clustertest.WaitFor(t, time.Minute, "what needs no space", func() string { return book.lacks(now) })
	if len(later) == 0 || book.lacks(later[:1]) == "" {
		t.Fatalf("%d sessions are in another shard, and must wait", len(later))
	}
	free.Store(1 << 30)
	clustertest.WaitFor(t, time.Minute, "the payload once there is space", func() string { return book.lacks(later) })
}
