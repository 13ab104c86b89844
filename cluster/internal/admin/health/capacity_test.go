package health_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/load"
)

// TestCapacityNamesAHotSharedSubscription: the signals of a running node reach the report and the metrics.
// The members of the shared subscription are in the same shard, and the subscription still stands out.
func TestCapacityNamesAHotSharedSubscription(t *testing.T) {
	t.Parallel()
	const filter = "$share/workers/jobs"
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Settings.Shards, cfg.Session.MaxConnections = 1, 20
	n, reg := clustertest.StartCounted(t, cfg)
	clustertest.WaitReady(t, n)
	var publishers []func()
	for i := range 8 {
		c := clustertest.Dial(t, n, fmt.Sprint("worker-", i), false, nil)
		clustertest.Subscribe(t, c, filter, 1)
		publishers = append(publishers, func() { clustertest.Publish(t, c, "jobs", "x", 1) })
	}
	clustertest.WaitFor(t, time.Minute, "a hot slot", func() string {
		var wg sync.WaitGroup
		for _, publish := range publishers {
			wg.Go(func() {
				for range 20 {
					publish()
				}
			})
		}
		wg.Wait()
		if s, err := load.OfShard(t.Context(), n.Groups, 1); err != nil || s.Hot == nil {
			return fmt.Sprint(s, err)
		}
		return ""
	})
	got := n.Capacity(t.Context())
	if len(got.NodeLoads) != 1 || len(got.ShardLoads) != 1 || len(got.Missing) > 0 {
		t.Fatalf("capacity: %+v", got)
	}
	node, shard := got.NodeLoads[0], got.ShardLoads[0]
	if node.Connections.Ratio() != 0.4 || *node.GatewayUtilization < 0.4 || node.CPU.Ratio() <= 0 || node.Disk.Ratio() <= 0 {
		t.Errorf("the load of the node is %+v", node)
	}
	if shard.Sessions != 8 || shard.BusyRatio <= 0 || shard.HotSlot == nil || shard.HotSlot.Key != filter {
		t.Errorf("the load of the shard is %+v with the hot slot %+v", shard, shard.HotSlot)
	}
	if g := n.Status(t.Context()).Groups[1]; g.Sessions == nil || *g.Sessions != 8 || g.BusyRatio == nil {
		t.Errorf("the status of the shard is %+v", g)
	}
	t.Logf("hot slot: %+v", shard.HotSlot)
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"flotilla_gateway_utilization", "flotilla_store_utilization", "flotilla_shard_busy_ratio",
		"flotilla_shard_sessions", "flotilla_shard_hot_slot_ratio",
	}
	for _, f := range families {
		if f.GetMetric()[0].GetGauge().GetValue() > 0 {
			want = slices.DeleteFunc(want, func(name string) bool { return name == f.GetName() })
		}
	}
	if len(want) > 0 {
		t.Errorf("these gauges are missing or 0: %v", want)
	}
}
