package failover

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestGrowth_I36_I37 grows one shard on three nodes to eight shards on seven under traffic. The short form ends
// with four shards on four nodes; `make growth` runs the full one.
func TestGrowth_I36_I37(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	nodes, shards := harness.Sized(t, "FLOTILLA_GROWTH_NODES", 4, 7), harness.Sized(t, "FLOTILLA_GROWTH_SHARDS", 4, 8)
	flags := append(twinFlags(), "--set", "settings.shards=1", "--set", "settings.mqtt.max_packet_size=2MiB")
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: flags})
	first := &harness.Cluster{Nodes: slices.Clone(c.Nodes)} // for goroutines that run while nodes are added
	interval := time.Duration(harness.Sized(t, "FLOTILLA_FAULT_INTERVAL_MS", 40, 10)) * time.Millisecond
	tr := traffic.Start(t, traffic.Endpoints(first), harness.Seed(t), traffic.MixedPlan(interval).WithShare())
	checkTwins, f := startTwins(t, first), startFleet(t, first)

	var members []string
	for len(c.Nodes) < nodes {
		members = append(members, c.Add(t, flags...).ID)
	}
	c.StartAll(t)
	harness.WaitMembers(t, c.Nodes[0], members)
	began := time.Now()
	harness.MustCommand(t, c.Nodes[0], "group", "grow", "--to", strconv.Itoa(shards), "--wait", "--yes")
	t.Logf("%d shards after %v", shards, time.Since(began).Round(time.Millisecond))
	if harness.FullScenario() {
		harness.MustCommand(t, c.Nodes[0], "group", "rebalance", "--wait")
	}
	groups, err := c.Nodes[nodes-1].Groups(t.Context())
	if err != nil || len(groups) != shards+1 {
		t.Fatalf("the groups are %+v, want %d shards: %v", groups, shards, err)
	}
	for _, id := range members {
		if !slices.ContainsFunc(groups[1:], func(g harness.Group) bool { return slices.Contains(g.Replicas, id) }) {
			t.Errorf("the new node %s has no replica: %+v", id, groups)
		}
	}

	f.check(c.Nodes[nodes-1])
	checkConnected(t, tr)
	if report := tr.Drain(90 * time.Second); report.Acked[1] == 0 || report.Acked[2] == 0 || report.ShareMust == 0 {
		t.Errorf("there was too little traffic: %s", report)
	}
	checkTwins()
	c.WaitBalance(t)
	harness.MustCommand(t, c.Nodes[0], "cluster", "verify", "--deep")
	harness.Healthy(t, c)
}

func checkConnected(t *testing.T, tr *traffic.Traffic) {
	t.Helper()
	for _, e := range tr.Rec.Events() {
		if e.Kind == checker.Closed {
			t.Errorf("I37: %s was disconnected from %s: %s", e.Client, e.Node, e.Err)
		}
	}
}

const (
	fleetSize = 24
	// Every largeEvery-th message of the fleet is a payload in parts.
	largeEvery = 20
	largeSize  = 600 << 10
)

// fleet is the traffic that package traffic lacks: wills, retained messages, large payloads, and sessions that
// stay offline. Message i is retained on the topic of device i mod fleetSize. It goes to that device, and to
// its offline twin.
type fleet struct {
	t       *testing.T
	devices []*device.Device
	wills   *device.Device
	stop    func() (published int)
}

func fleetTopic(i int) string { return fmt.Sprint("fleet/", i%fleetSize) }

func fleetPayload(i int) []byte {
	text := fmt.Append(nil, i, " ")
	if i%largeEvery == 0 {
		return bytes.Repeat(text, largeSize/len(text))
	}
	return text
}

func startFleet(t *testing.T, c *harness.Cluster) *fleet {
	f := &fleet{t: t, wills: device.Connect(t, c.Nodes[0], "will-reader")}
	f.wills.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "wills/#", QoS: 2})
	for i := range fleetSize {
		n := c.Nodes[i%len(c.Nodes)]
		d := device.Connect(t, n, fmt.Sprint("online-", i), func(o *mqttc.Options) {
			o.Will = &mqtt.Will{Topic: "wills/fleet", Payload: fmt.Append(nil, i), QoS: 2}
		})
		d.MustSubscribe(t, mqtt.SubscribeFilter{Filter: fleetTopic(i), QoS: 2})
		f.devices = append(f.devices, d)
		device.Offline(t, n, fmt.Sprint("offline-", i), fleetTopic(i), 2)
	}
	source := device.Connect(t, c.Nodes[1], "fleet-source")
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	published := 0
	wg.Go(func() {
		// The last round of messages is published after the stop, so every topic is used in its new shard.
		for left := fleetSize; left > 0; published++ {
			p := mqtt.Publish{Topic: []byte(fleetTopic(published)), Payload: fleetPayload(published), QoS: 2, Retain: true}
			if ack, err := source.Publish(t.Context(), &p); err != nil || ack.Code.Failed() {
				t.Errorf("message %d of the fleet: %v, %v", published, ack.Code, err)
				return
			}
			if harness.Pause(ctx, 20*time.Millisecond); ctx.Err() != nil {
				left--
			}
		}
	})
	f.stop = func() int { cancel(); wg.Wait(); return published }
	t.Cleanup(func() { f.stop() })
	return f
}

// check ends the fleet's traffic. New connections go to the node at.
func (f *fleet) check(at *harness.Node) {
	t, published := f.t, f.stop()
	late := device.Connect(t, at, "retained-reader")
	late.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "fleet/+", QoS: 1})
	retained := late.Wait(t, fleetSize)
	for i, online := range f.devices {
		var want []string
		for k := i; k < published; k += fleetSize {
			want = append(want, string(fleetPayload(k)))
		}
		for _, d := range []*device.Device{online, device.Connect(t, at, fmt.Sprint("offline-", i))} {
			if got := d.Wait(t, len(want)); !slices.Equal(got, want) {
				t.Errorf("%s got %.8q, want %.8q", d.ClientID(), got, want)
			}
		}
		if last := want[len(want)-1]; !slices.Contains(retained, last) {
			t.Errorf("%s does not retain %.8q: %.8q", fleetTopic(i), last, retained)
		}
		if err := online.Err(); err != nil {
			t.Errorf("I37: %s was disconnected: %v", online.ClientID(), err)
		}
	}
	if got := f.wills.Payloads(); len(got) > 0 {
		t.Errorf("I37: the wills of devices %q were published", got)
	}
	for _, d := range f.devices {
		d.Abort()
	}
	got, want := f.wills.Wait(t, fleetSize), device.Numbers(0, fleetSize)
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("the wills after the splits are %q", got)
	}
}
