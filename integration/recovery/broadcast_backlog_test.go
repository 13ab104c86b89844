package recovery

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// BenchmarkBroadcastBacklog queues ten million broadcasts for 1,000 offline sessions, on nodes with a memory budget of
// 256 MiB. In a cluster, one node is down meanwhile. All then restart, and that node catches up from snapshots. It fails
// if a node raises memory_high or a queue lacks a message. Only some sessions read their queues, because all of them
// together hold ten billion messages.
func BenchmarkBroadcastBacklog(b *testing.B) {
	harness.FullOnly(b)
	for b.Loop() {
		broadcastBacklog(b, harness.EnvInt(b, "FLOTILLA_BROADCAST_NODES", 3),
			harness.EnvInt(b, "FLOTILLA_BROADCAST_MESSAGES", 10_000_000), harness.EnvInt(b, "FLOTILLA_BROADCAST_READERS", 4))
	}
}

func broadcastBacklog(b *testing.B, nodes, messages, readers int) {
	const sessions, patience = 1000, time.Hour
	c := harness.Start(b, harness.Options{Nodes: nodes, Flags: []string{"--set", "limits.memory_high_watermark=256MiB"}})
	defer watchMemoryAlarm(b, c)()
	name := func(i int) string { return fmt.Sprintf("device-%d", i) }
	for i := range sessions {
		s := device.Collect(b, c.Nodes[0], name(i), &device.Counter{})
		if _, err := s.Subscribe(b.Context(), mqtt.SubscribeFilter{Filter: "prices/#", QoS: 1}); err != nil {
			b.Fatal(err)
		}
		_ = s.Close()
	}
	last := c.Nodes[nodes-1]
	if nodes >= 3 {
		last.Stop(b)
	}
	phase := func(name string, run func()) {
		start := time.Now()
		run()
		b.ReportMetric(time.Since(start).Seconds(), name+"-s")
		b.Logf("%s took %v: %s", name, time.Since(start).Round(time.Second), harness.Memories(c))
	}
	phase("publish", func() {
		harness.Together(b, 1, func(int) error { return device.Bulk(b, c.Nodes[0], "feed", "prices/all", messages, 100) })
	})
	phase("restart", func() {
		c.KillAll(b)
		harness.Together(b, len(c.Nodes), func(i int) error {
			if err := c.Nodes[i].Launch(); err != nil {
				return err
			}
			return c.Nodes[i].Ready(b.Context(), patience)
		})
	})
	phase("catch-up", func() { c.WaitAgreement(b, patience) })
	for i := range sessions {
		if s, err := last.Session(b.Context(), name(i)); err != nil || s.InboxDepth != int64(messages) {
			b.Fatalf("%s has %d of %d messages: %v", name(i), s.InboxDepth, messages, err)
		}
	}
	phase("read", func() {
		counters := make([]device.Counter, min(readers, sessions))
		for i := range counters {
			device.Collect(b, c.Nodes[(i+nodes-1)%nodes], name(i), &counters[i])
		}
		for i := range counters {
			counters[i].Expect(b, name(i), messages, patience*time.Duration(len(counters)))
		}
	})
	c.WaitAgreement(b, patience)
}

// watchMemoryAlarm fails the benchmark if a node has the alarm memory_high before stop is called.
func watchMemoryAlarm(b *testing.B, c *harness.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Go(func() {
			for ; ctx.Err() == nil; harness.Pause(ctx, time.Second) {
				// A node that is down has no metrics.
				if m, err := n.Metrics(ctx); err == nil && m.Sum("flotilla_alarm_active", `name="memory_high"`) > 0 {
					b.Errorf("node %s has raised memory_high", n.ID)
					return
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}
