package delivery

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// drainTopics is the number of publishers, each of which has a topic that ends with its digit.
const drainTopics = 8

// BenchmarkGroupDrain compares a consumer group with a plain queue, on one node and with one worker.
func BenchmarkGroupDrain(b *testing.B) {
	harness.FullOnly(b)
	for b.Loop() {
		n := harness.Start(b, harness.Options{Nodes: 1}).Nodes[0]
		harness.MustCommand(b, n, "share", "create", "queue", "--filter", "queue/#")
		harness.MustCommand(b, n, "stream", "create", "s", "--filter", "group/#", "--max-age", "1d")
		harness.MustCommand(b, n, "share", "create", "group", "--stream", "s", "--from", "earliest")
		plain, _ := fillAndDrain(b, n, "queue", harness.EnvInt(b, "FLOTILLA_QUEUE_MESSAGES", 1_000_000)/drainTopics)
		group, peak := fillAndDrain(b, n, "group", harness.EnvInt(b, "FLOTILLA_STREAM_MESSAGES", 10_000_000)/drainTopics)
		b.Logf("queue %.0f/s, group %.0f/s (%.0f %%); the group's queue held at most %d messages and %d bytes",
			plain, group, 100*group/plain, peak.Queue, peak.QueueBytes)
		b.ReportMetric(100*group/plain, "%-of-queue")
		b.ReportMetric(float64(peak.Queue), "peak-queued")
		if group < 0.8*plain || peak.Queue > 25_000 {
			b.Error("want 80 % of the queue's rate, with at most 25,000 queued messages")
		}
	}
}

// fillAndDrain checks that each message arrives once and in order. It returns the messages per second of the drain,
// and the largest queue in ten samples a second.
func fillAndDrain(b *testing.B, n *harness.Node, name string, each int) (rate float64, peak view.Share) {
	began := time.Now()
	harness.Together(b, drainTopics, func(i int) error {
		return device.Bulk(b, n, fmt.Sprint(name, i), fmt.Sprint(name, "/", i), each, 32)
	})
	b.Logf("%s: %d messages published in %v", name, each*drainTopics, time.Since(began).Round(time.Millisecond))
	var topics [drainTopics]device.Counter
	draining, done := context.WithTimeout(b.Context(), 30*time.Minute)
	defer done()
	left := each * drainTopics
	c, err := mqttc.Dial(b.Context(), mqttc.Options{
		URL: "mqtt://" + n.MQTTAddr(), ClientID: name, Clean: true,
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
			topics[p.Topic[len(p.Topic)-1]-'0'].Take(p)
			if left--; left == 0 {
				done()
			}
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	began = time.Now()
	if _, err := c.Subscribe(b.Context(), mqtt.SubscribeFilter{Filter: "$share/" + name + "/" + name + "/#", QoS: 1}); err != nil {
		b.Fatal(err)
	}
	for ; draining.Err() == nil && c.Err() == nil; harness.Pause(draining, 100*time.Millisecond) {
		var now view.Share
		if err := n.Do(b.Context(), http.MethodGet, "/api/v1/shares/"+name, nil, &now); err != nil {
			b.Fatal(err)
		}
		peak.Queue, peak.QueueBytes = max(peak.Queue, now.Queue), max(peak.QueueBytes, now.QueueBytes)
	}
	rate = float64(each*drainTopics) / time.Since(began).Seconds()
	for i := range topics {
		if topics[i].Expect(b, name, each, time.Second); topics[i].Dups.Load() > 0 {
			b.Errorf("%s has repeated messages", name)
		}
	}
	return rate, peak
}
