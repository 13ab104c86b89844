package recovery

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestCatchup: a node that was down while many messages went through catches up, by log and, where the others
// have truncated their logs, by installing a snapshot; then all replicas have the same digest, and the node
// serves. `make catchup` misses 200,000 messages. I1 I20 I27.
func TestCatchup(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	total := harness.EnvInt(t, "FLOTILLA_CATCHUP_MESSAGES", 20_000)
	const size = 256
	for _, c := range []struct {
		name  string
		flags []string
		snap  bool
	}{
		{name: "by log"},
		// Small enough that each shard truncates several times while the node is down.
		{name: "by snapshot", flags: []string{"--set", "raft.snapshot_after=1MiB", "--set", "settings.shards=2"}, snap: true},
	} {
		t.Run(c.name, func(t *testing.T) { catchUp(t, c.flags, c.snap, total, size) })
	}
}

func catchUp(t *testing.T, flags []string, snap bool, total, size int) {
	const streams = 4
	cl := harness.Start(t, harness.Options{Nodes: 3, Flags: flags})
	counters := make([]device.Counter, streams)
	clients := make([]*mqttc.Client, streams)
	for i := range streams {
		clients[i] = device.Collect(t, cl.Nodes[i%2], fmt.Sprintf("stream-%d", i), &counters[i])
		if _, err := clients[i].Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: fmt.Sprintf("bulk/%d", i), QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	absent := cl.Nodes[2]
	if err := absent.Kill(); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	harness.Together(t, streams, func(i int) error {
		return device.Bulk(t, cl.Nodes[i%2], fmt.Sprintf("source-%d", i), fmt.Sprintf("bulk/%d", i), total/streams, size)
	})
	published := time.Since(start)
	for i := range counters {
		counters[i].Expect(t, fmt.Sprintf("stream-%d", i), total/streams, time.Minute)
	}
	// The client counts a message before it acknowledges it, and would otherwise get the last ones again.
	harness.Wait(t, harness.Patience, "the acknowledgements of stream-0", func(ctx context.Context) error {
		s, err := cl.Nodes[0].Session(ctx, "stream-0")
		if err == nil && s.InboxDepth > 0 {
			return fmt.Errorf("%d messages are still queued", s.InboxDepth)
		}
		return err
	})
	// Something must wait in an inbox, too, when the node comes back.
	_ = clients[0].Close()
	if err := device.Bulk(t, cl.Nodes[1], "last", "bulk/0", 1000, size); err != nil {
		t.Fatal(err)
	}

	start = time.Now()
	absent.Start(t)
	ready := time.Since(start)
	cl.WaitAgreement(t, harness.Patience)
	t.Logf("missed %d messages (published at %.0f/s): ready after %v, digests equal after %v, snapshots restored: %d",
		total, float64(total)/published.Seconds(), ready.Round(time.Millisecond), time.Since(start).Round(time.Millisecond), len(absent.Events("raft.snapshot_restored")))
	if snap && len(absent.Events("raft.snapshot_restored")) == 0 {
		t.Error("the node caught up without a snapshot: the logs were not truncated, so the test proved nothing")
	}
	var rest device.Counter
	device.Collect(t, absent, "stream-0", &rest)
	rest.Expect(t, "stream-0 on the node that was absent", 1000, 30*time.Second)
}
