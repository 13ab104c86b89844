package kafka

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	loadStream     = "load"
	loadPartitions = 4
	loadPublishers = 8
)

// startLoaded starts a cluster whose first node has a Kafka listener, and fills a stream. It returns the
// listener's address.
func startLoaded(tb testing.TB, o harness.Options, messages, size int) (*harness.Cluster, string) {
	port, err := harness.FreePort()
	if err != nil {
		tb.Fatal(err)
	}
	addr := fmt.Sprint("127.0.0.1:", port)
	o.NodeFlags = [][]string{{"--set", fmt.Sprintf("listeners=[{name: kafka, protocol: kafka, addr: %q}]", addr)}}
	o.Env = append(o.Env, "GOGC=") // the node chooses, whatever the test's environment says
	cl := harness.Start(tb, o)
	harness.MustCommand(tb, cl.Nodes[0], "stream", "create", loadStream, "--filter", "load/#", "--max-age", "1d",
		"--partitions", fmt.Sprint(loadPartitions))
	harness.Together(tb, loadPublishers, func(i int) error {
		return device.Bulk(tb, cl.Nodes[0], fmt.Sprint("filler-", i), fmt.Sprint("load/", i), messages/loadPublishers, size)
	})
	return cl, addr
}

// BenchmarkReplayCPU compares the CPU time that three nodes spend on a replay over Kafka and over MQTT.
// The protocols take turns, so that a change in the machine's load affects both.
func BenchmarkReplayCPU(b *testing.B) {
	harness.FullOnly(b)
	const rounds = 5
	messages := harness.EnvInt(b, "FLOTILLA_STREAM_MESSAGES", 200_000) / loadPublishers * loadPublishers
	for b.Loop() {
		cl, addr := startLoaded(b, harness.Options{Nodes: 3}, messages, 256)
		replays := []func(){
			func() { replayOverKafka(b, addr, messages) },
			func() { replayOverMQTT(b, cl.Nodes[0], 0, messages) },
			func() { replayOverMQTT(b, cl.Nodes[0], 1, messages) },
		}
		replays[0]() // warms the caches
		var cpu [3]float64
		for range rounds {
			for i, replay := range replays {
				before := cpuSeconds(b, cl)
				replay()
				cpu[i] += (cpuSeconds(b, cl) - before) / rounds
			}
		}
		b.Logf("CPU seconds for %d messages: Kafka %.2f, MQTT at QoS 0 %.2f, at QoS 1 %.2f; load %.1f",
			messages, cpu[0], cpu[1], cpu[2], harness.Load())
		b.ReportMetric(cpu[0]/cpu[1], "kafka/qos0")
		b.ReportMetric(cpu[0]/cpu[2], "kafka/qos1")
		if cpu[0] > min(cpu[1], cpu[2]) {
			b.Error("a replay costs more CPU over Kafka than over MQTT")
		}
	}
}

func cpuSeconds(b *testing.B, cl *harness.Cluster) float64 {
	m, err := cl.Metrics(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	return m.Sum("process_cpu_seconds_total")
}

func replayOverKafka(tb testing.TB, addr string, messages int) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(loadStream), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		tb.Fatal(err)
	}
	defer cl.Close()
	for got := 0; got < messages; {
		ctx, cancel := context.WithTimeout(tb.Context(), harness.Patience)
		fetches := cl.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); err != nil {
			tb.Fatalf("after %d of %d records: %v", got, messages, err)
		}
		got += fetches.NumRecords()
	}
}

func replayOverMQTT(b *testing.B, n *harness.Node, qos byte, messages int) {
	var got atomic.Int64
	done := make(chan struct{})
	c, err := mqttc.Dial(b.Context(), mqttc.Options{
		URL: "mqtt://" + n.MQTTAddr(), ClientID: "replay", Clean: true, ReceiveMaximum: 16_384,
		OnMessage: func(*mqttc.Client, *mqtt.Publish) {
			if got.Add(1) == int64(messages) {
				close(done)
			}
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Subscribe(b.Context(), mqtt.SubscribeFilter{Filter: "$stream/" + loadStream + "@earliest", QoS: qos}); err != nil {
		b.Fatal(err)
	}
	select {
	case <-done:
	case <-time.After(5 * harness.Patience):
		b.Fatalf("%d of %d messages at QoS %d: %v", got.Load(), messages, qos, c.Err())
	}
}
