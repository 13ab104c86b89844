package gateway_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestManyLongFilters: the answer to a CONNECT has all subscriptions of the session, and may be longer than a
// frame between nodes. The client gets it, and the gateway's next client of that shard is let in, too.
func TestManyLongFilters(t *testing.T) {
	t.Parallel()
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	big := clustertest.Dial(t, gateway, "big", false, nil)
	for i := range 70 { // 4.4 MB
		filters := make([]mqtt.SubscribeFilter, 64)
		for k := range filters {
			name := fmt.Sprintf("f/%d/%d/", i, k)
			filters[k] = mqtt.SubscribeFilter{Filter: name + strings.Repeat("x", 1000-len(name)), QoS: 1}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		if _, err := big.Subscribe(ctx, filters...); err != nil {
			t.Fatal(err)
		}
		cancel()
	}
	if err := big.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	// With the race detector, 4.4 MB of route changes take seconds, which must not count against the CONNECT.
	clustertest.WaitFor(t, 20*time.Second, "the disconnect", func() string {
		if store.Groups.Replica(1).State.Stats().Connected > 0 || store.Groups.Leading(1).FeedLag() > 0 {
			return "it has not reached all route tables"
		}
		return ""
	})
	if c := clustertest.Dial(t, gateway, "big", false, nil); !c.Connack().SessionPresent {
		t.Error("the session is gone")
	}
	clustertest.Dial(t, gateway, "another", true, nil)
}

// The client gives up a queued CONNECT and connects to another node, but the first node never sees its close.
func TestQueuedConnectLeavesANewerConnection_I15(t *testing.T) {
	t.Parallel()
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	overload, end := context.WithCancel(t.Context())
	defer end()
	ticket, _ := store.Admission.TryAcquire(admission.Connect, 1<<15)
	store.Go(func() {
		for local.Sleep(overload, admission.Tick) == nil {
			store.Admission.Split(&ticket, 1<<15) // it fills the window until it expires
		}
	})
	stale, err := net.Dial("tcp", store.Addrs().MQTT)
	if err != nil {
		t.Fatal(err)
	}
	defer stale.Close()
	if _, err := stale.Write([]byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01c")); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // the client's timeout
	newer := clustertest.Dial(t, gateway, "c", false, nil)
	end()
	_ = stale.SetReadDeadline(time.Now().Add(10 * time.Second))
	if reply, err := io.ReadAll(stale); len(reply) > 0 || err != nil {
		t.Errorf("the queued CONNECT got % x and %v, want a close without a CONNACK", reply, err)
	}
	clustertest.Subscribe(t, newer, "still/connected", 1)
}

// Clients beyond the first second's worth come 50 ms apart. Without the wait each would have its own entry.
func TestThrottledConnectsShareEntries(t *testing.T) {
	t.Parallel()
	const rate, clients = 20, 40
	nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) { c.Settings.Shards, c.ConnectRate = 1, rate })
	n := nodes[0]
	dial := func(name string, count int) (entries uint64) {
		before := n.Groups.Replica(1).State.Applied()
		var wg sync.WaitGroup
		for i := range count {
			wg.Go(func() { clustertest.Dial(t, n, fmt.Sprint(name, i), true, nil) })
		}
		wg.Wait()
		return n.Groups.Replica(1).State.Applied() - before
	}
	dial("burst", rate)
	if entries := dial("held back", clients); entries >= clients {
		t.Errorf("%d entries for %d clients", entries, clients)
	}
}
