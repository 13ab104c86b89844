package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	stalledConsumers = 200
	stalledMemory    = 512 << 20
)

// TestStalledConsumers lets 200 consumers fetch and never read, on a node with 512 MiB. The node must stay within
// its memory and serve MQTT clients, and serve Kafka consumers when the stalled ones are gone.
func TestStalledConsumers(t *testing.T) {
	harness.Long(t)
	stall := time.Duration(harness.Sized(t, "FLOTILLA_STALL_SECONDS", 3, 60)) * time.Second
	// Each stream is larger than a socket's buffers. The largest payloads are stored in parts.
	for _, load := range []struct{ size, messages int }{{256, 40_000}, {500 << 10, 64}, {4 << 20, 16}} {
		t.Run(fmt.Sprint(load.size, " bytes"), func(t *testing.T) {
			cl, addr := startLoaded(t, harness.Options{ // with the limits that a node derives from a container's
				Env: []string{fmt.Sprint("GOMEMLIMIT=", stalledMemory/10*9)},
				Flags: []string{
					"--set", fmt.Sprint("limits.memory_high_watermark=", stalledMemory/10*8), "--set", "settings.mqtt.max_packet_size=8MiB",
				},
			}, load.messages, load.size)
			n := cl.Nodes[0]
			_, before := n.Memory()
			ctx, leave := context.WithCancel(t.Context())
			var consumers sync.WaitGroup
			defer consumers.Wait()
			defer leave()
			for range stalledConsumers {
				consumers.Go(func() { fetchWithoutReading(ctx, addr) })
			}
			harness.WaitSlowly(t, harness.Patience, "the fetches to arrive", func(ctx context.Context) error {
				m, err := n.Metrics(ctx)
				if got := m.Sum("flotilla_kafka_requests_total", `api="Fetch"`); err == nil && got < stalledConsumers {
					err = fmt.Errorf("the node has %v", got)
				}
				return err
			})
			trips := roundTrips(t, n, stall)
			m, err := n.Metrics(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			_, peak := n.Memory()
			files := mappedFiles(t, n)
			t.Logf("peak RSS %d MiB (%d before the consumers), including %d of mapped files", peak>>20, before>>20, files>>20)
			t.Logf("%.0f MiB of delivery memory, %v consumers connected and %v closed", m.Sum("flotilla_delivery_memory_bytes")/(1<<20),
				m.Sum("flotilla_kafka_connections"), m.Sum("flotilla_kafka_closed_total"))
			t.Logf("MQTT connect, subscribe, publish and receive: %v; load %.1f", trips, harness.Load())
			if peak-files > stalledMemory {
				t.Errorf("the peak RSS without files is %d MiB, want at most %d", (peak-files)>>20, stalledMemory>>20)
			}
			if harness.FullScenario() {
				began := time.Now()
				replayOverKafka(t, addr, load.messages)
				t.Logf("a consumer that reads needs %v for the stream meanwhile", time.Since(began).Round(time.Millisecond))
			}
			leave()
			replayOverKafka(t, addr, load.messages)
		})
	}
}

// mappedFiles returns the part of a node's RSS that the kernel can take back. Most of it is the binary.
func mappedFiles(t *testing.T, n *harness.Node) int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	_, value, _ := strings.Cut(string(status), "RssFile:")
	var kib int64
	if _, missing := fmt.Sscan(value, &kib); missing != nil {
		t.Fatalf("read the node's RssFile: %v", errors.Join(err, missing))
	}
	return kib << 10
}

// fetchWithoutReading requests the whole stream ten times a second, and reconnects if the node closes the connection.
func fetchWithoutReading(ctx context.Context, addr string) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.MaxBytes, req.MinBytes, req.MaxWaitMillis = 11, -1, 50<<20, 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{Topic: loadStream}}
	for p := range int32(loadPartitions) {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.PartitionMaxBytes = p, 50<<20
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, part)
	}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("stalled")).AppendRequest(nil, req, 1)
	for ; ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			continue
		}
		stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
		for ; err == nil && ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
			_, err = nc.Write(frame)
		}
		stop()
		_ = nc.Close()
	}
}

// roundTrips lets one new MQTT client after the other receive its own message, beside one that stays connected.
func roundTrips(t *testing.T, n *harness.Node, period time.Duration) harness.Quantiles {
	ctx, cancel := context.WithTimeout(t.Context(), period+harness.Patience)
	defer cancel()
	subscribe := func(id string) (*mqttc.Client, <-chan struct{}) {
		got := make(chan struct{}, 1)
		c, err := mqttc.Dial(ctx, mqttc.Options{
			URL: "mqtt://" + n.MQTTAddr(), ClientID: id, Clean: true,
			OnMessage: func(*mqttc.Client, *mqtt.Publish) { got <- struct{}{} },
		})
		if err == nil {
			_, err = c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "probe", QoS: 1})
		}
		if err != nil {
			t.Fatalf("MQTT client %s: %v", id, err)
		}
		return c, got
	}
	resident, residentGot := subscribe("resident")
	defer resident.Close()
	var trips harness.Delays
	for end := time.Now().Add(period); time.Now().Before(end); harness.Pause(ctx, 50*time.Millisecond) {
		began := time.Now()
		c, got := subscribe("visitor")
		if ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte("probe"), Payload: make([]byte, 1024), QoS: 1}); err != nil || ack.Code.Failed() {
			t.Fatalf("MQTT publish: %+v, %v", ack, err)
		}
		for _, arrived := range []<-chan struct{}{got, residentGot} {
			select {
			case <-arrived:
			case <-ctx.Done():
				t.Fatalf("an MQTT message has not arrived: %v, %v", c.Err(), resident.Err())
			}
		}
		trips.Add(time.Since(began))
		_ = c.Close()
	}
	return trips.Take()
}
