package limit_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestDropsAreCountedWhoeverLeads_I29: what a shard dropped is counted once, however often its leader changes
// meanwhile.
func TestDropsAreCountedWhoeverLeads_I29(t *testing.T) {
	clustertest.Simulate(t, testDropsAreCountedWhoeverLeads)
}

func testDropsAreCountedWhoeverLeads(t *testing.T) {
	var nodes []*cluster.Node
	var regs []*prometheus.Registry
	for i := range 3 {
		cfg := clustertest.MemberConfig(t, fmt.Sprint("n", i), nodes...)
		cfg.Settings.Shards, cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 1, 1, "drop_oldest"
		n, reg := clustertest.StartCounted(t, cfg)
		nodes, regs = append(nodes, n), append(regs, reg)
	}
	clustertest.WaitPlaced(t, nodes[0], 3)
	sub := clustertest.Dial(t, nodes[0], "sub", false, nil)
	clustertest.Subscribe(t, sub, "a", 1)
	if err := sub.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	pub := clustertest.Dial(t, nodes[0], "pub", true, nil)
	const rounds, each = 6, 5
	for i := range rounds {
		for range each {
			clustertest.Publish(t, pub, "a", "x", 1)
		}
		to := nodes[i%3].ID()
		clustertest.WaitFor(t, 20*time.Second, "the leadership to change", func() string {
			if err := nodes[0].TransferLeader(t.Context(), 1, to); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	clustertest.WaitFor(t, 10*time.Second, "all drops to be counted", func() string {
		sum := 0.0
		for _, reg := range regs {
			sum += clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "inbox_full")
		}
		if want := float64(rounds*each - 1); sum != want {
			return fmt.Sprintf("%v of %v", sum, want)
		}
		return ""
	})
}

// TestDropsOfTheMachinesAreCounted under the names that dashboards know.
func TestDropsOfTheMachinesAreCounted(t *testing.T) {
	clustertest.Simulate(t, testDropsOfTheMachinesAreCounted)
}

func testDropsOfTheMachinesAreCounted(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 3, "drop_oldest"
	n, reg := clustertest.StartCounted(t, cfg)
	var in clustertest.Inbox
	sub := clustertest.Dial(t, n, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "a/#", 1)
	sub.Abort()
	pub := clustertest.Dial(t, n, "pub", true, nil)
	for i := range 8 {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte(fmt.Sprint("a/", i)), Payload: []byte("x"), QoS: 1}); code.Failed() {
			t.Fatalf("code %s", code)
		}
	}
	clustertest.WaitFor(t, 5*time.Second, "drops", func() string {
		if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "inbox_full"); got != 5 {
			return fmt.Sprint("inbox_full ", got)
		}
		return ""
	})
	clustertest.Dial(t, n, "sub", true, nil).Abort() // a clean start ends the session
	clustertest.WaitFor(t, 5*time.Second, "drops", func() string {
		if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "session_ended"); got != 3 {
			return fmt.Sprint("session_ended ", got)
		}
		return ""
	})
}
