package recovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	backlogSessions = 20
	// backlogReady bounds the restart of a whole cluster with its backlog, from the start of the processes to
	// /readyz.
	backlogReady = 15 * time.Second
)

// TestBacklogSurvivesRestart: messages wait for sessions that are offline, the whole cluster is killed and
// started again, and every message arrives, in order. `make backlog` queues 1,000,000
// messages of 256 bytes. I1 I4 I22.
func TestBacklogSurvivesRestart(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	restartWithBacklog(t)
}

// BenchmarkBacklogRestart measures the restart in TestBacklogSurvivesRestart.
func BenchmarkBacklogRestart(b *testing.B) {
	harness.FullOnly(b)
	for b.Loop() {
		harness.Report(b, "restart", restartWithBacklog(b), backlogReady)
	}
}

// restartWithBacklog returns how long the cluster took to become ready again.
func restartWithBacklog(t testing.TB) time.Duration {
	each := harness.EnvInt(t, "FLOTILLA_BACKLOG_MESSAGES", 40_000) / backlogSessions
	const size = 256
	c := harness.Start(t, harness.Options{Nodes: 3})
	name := func(i int) string { return fmt.Sprintf("backlog-%d", i) }
	for i := range backlogSessions {
		s := device.Collect(t, c.Nodes[i%3], name(i), &device.Counter{})
		if _, err := s.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "backlog/" + name(i), QoS: 1}); err != nil {
			t.Fatal(err)
		}
		_ = s.Close()
	}
	start := time.Now()
	for from := 0; from < backlogSessions; from += 4 {
		harness.Together(t, 4, func(i int) error {
			i += from
			return device.Bulk(t, c.Nodes[i%3], "source-"+name(i), "backlog/"+name(i), each, size)
		})
	}
	published := time.Since(start)
	var disk int64
	for _, n := range c.Nodes {
		disk += n.DiskBytes()
	}
	c.KillAll(t)
	start = time.Now()
	c.StartAll(t)
	ready := time.Since(start)
	start = time.Now()
	counters := make([]device.Counter, backlogSessions)
	clients := make([]*mqttc.Client, backlogSessions)
	for i := range backlogSessions {
		clients[i] = device.Collect(t, c.Nodes[(i+1)%3], name(i), &counters[i])
		if !clients[i].SessionPresent() {
			t.Errorf("%s: no session present", name(i))
		}
	}
	for i := range counters {
		counters[i].Expect(t, name(i), each, 10*time.Minute)
		if n := counters[i].Dups.Load(); n > 0 {
			t.Errorf("%s received %d duplicates although it was never connected before", name(i), n)
		}
	}
	t.Logf("%d messages of %d bytes: queued at %.0f/s, %d MiB on three disks, ready %v after kill -9 of all, drained at %.0f/s",
		each*backlogSessions, size, float64(each*backlogSessions)/published.Seconds(), disk>>20, ready.Round(time.Millisecond),
		float64(each*backlogSessions)/time.Since(start).Seconds())
	for _, cl := range clients {
		_ = cl.Close()
	}
	c.WaitAgreement(t, harness.Patience)
	return ready
}
