package delivery

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// startWithGateway starts a cluster whose last node is only a gateway.
func startWithGateway(t *testing.T, stores int) (c *harness.Cluster, gateway *harness.Node) {
	flags := append(make([][]string, stores), []string{"--role", "gateway"})
	c = harness.Start(t, harness.Options{Nodes: stores + 1, NodeFlags: flags})
	harness.WaitLeaders(t, c)
	return c, c.Nodes[stores]
}

// setRouteKey sets route_key_levels of the default tenant, and waits until the gateway needs lookups or not.
func setRouteKey(t *testing.T, gateway *harness.Node, levels uint32) {
	t.Helper()
	pub := device.OpenRaw(t, gateway, &mqtt.Connect{Version: mqtt.V5, ClientID: "route-key", CleanStart: true}, false)
	err := harness.Until(t.Context(), 5*time.Minute, "the route key to take effect", func(ctx context.Context) error {
		// The feature level of a new cluster may still be rising.
		return gateway.Do(ctx, http.MethodPatch, "/api/v1/tenants/default", view.TenantChange{RouteKeyLevels: &levels}, nil)
	})
	if err == nil {
		err = harness.Until(t.Context(), 5*time.Minute, "the gateway to get new dumps", func(context.Context) error {
			before := scrape(t, gateway).Sum("flotilla_route_lookups_total")
			if _, err := pub.Promise("a/b/c/d", 0); err != nil {
				return harness.Never(err)
			}
			if looked := scrape(t, gateway).Sum("flotilla_route_lookups_total") > before; looked != (levels > 0) {
				return fmt.Errorf("a publish needed a lookup: %v", looked)
			}
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func scrape(t *testing.T, n *harness.Node) harness.Metrics {
	t.Helper()
	m, err := n.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestProbeWithRouteKeys is TestProbeUnderFaults with partitioned routes, on stores that hold a part of them
// and a gateway that holds none. Most filters of the probes have a key of three levels. I5.
func TestProbeWithRouteKeys(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	count, stores, faults := 200, 4, 1
	if harness.FullScenario() {
		count, stores, faults = 10_000, 5, 24
	}
	count, faults = harness.EnvInt(t, "FLOTILLA_PROBES", count), harness.EnvInt(t, "FLOTILLA_PROBE_FAULTS", faults)
	seed := harness.Seed(t)
	c, gateway := startWithGateway(t, stores)
	setRouteKey(t, gateway, 3)
	p := newProber(t, c, count, true)
	var done atomic.Bool
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range probeWorkers {
		wg.Go(func() { p.work(ctx, i, seed, func() bool { return done.Load() && p.promised() >= p.count }) })
	}
	tour := p.hurtAll(ctx, rand.New(rand.NewPCG(seed, 99)), faults)
	done.Store(true)
	wg.Wait()
	t.Logf("%s; %s; SUBACK %s; PUBLISH to arrival %s", tour, p, p.suback.Take(), p.arrival.Take())
	if n := p.ends[probeMissed].Load(); n > 0 {
		t.Errorf("I5: %d of %d acknowledged publishes were missed", n, p.promised())
	}
	c.WaitAgreement(t, harness.Patience)
}

// TestRouteMemory subscribes to FLOTILLA_ROUTE_FILTERS device filters on six stores. It measures the route
// tables and the cost of a publish through a gateway, with partitioned routes and without. `make bench-routes`
// runs it with 1,000,000 filters.
func TestRouteMemory(t *testing.T) {
	filters := harness.EnvInt(t, "FLOTILLA_ROUTE_FILTERS", 0)
	if filters == 0 {
		t.Skip("a measurement: run make bench-routes")
	}
	c, gateway := startWithGateway(t, 6)
	setRouteKey(t, gateway, 2)
	subscribeDevices(t, c.Nodes[:6], filters)
	for _, levels := range []uint32{2, 0} {
		setRouteKey(t, gateway, levels)
		awaitRoutes(t, c, levels == 0, filters)
		cost := publishCost(t, c, gateway, filters)
		t.Logf("route_key_levels=%d: %s", levels, cost)
		for _, n := range c.Nodes {
			m, limit := scrape(t, n), 60e6
			if n == gateway {
				limit = 5e6
			}
			size := m.Sum("flotilla_route_bytes")
			t.Logf("route_key_levels=%d: %s holds %.0f filters in %.1f MB", levels, n.ID, m.Sum("flotilla_routes"), size/1e6)
			if levels > 0 && filters <= 1e6 && size >= limit {
				t.Errorf("%s holds %.1f MB of routes, want under %.0f MB", n.ID, size/1e6, limit/1e6)
			}
		}
	}
}

func deviceTopic(i int) string { return fmt.Sprintf("devices/%d/cmd", i) }

// subscribeDevices leaves persistent sessions behind that have the filters of 500 devices each.
func subscribeDevices(t *testing.T, nodes []*harness.Node, filters int) {
	const perSession = 500
	var next atomic.Int64
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			for !t.Failed() {
				from := int(next.Add(perSession)) - perSession
				if from >= filters {
					return
				}
				sub := &mqtt.Subscribe{PacketID: 1}
				for i := from; i < min(from+perSession, filters); i++ {
					sub.Filters = append(sub.Filters, mqtt.SubscribeFilter{Filter: deviceTopic(i), QoS: 1, RetainHandling: 2})
				}
				connect := &mqtt.Connect{Version: mqtt.V5, ClientID: fmt.Sprint("devices-", from), HasSessionExpiry: true, SessionExpiry: 3600}
				err := harness.Until(t.Context(), 5*time.Minute, "a session to subscribe", func(ctx context.Context) error {
					r, err := device.DialRaw(ctx, n.MQTTAddr(), connect, false)
					if err != nil {
						return err
					}
					defer func() { _ = r.Close() }()
					if err := r.Ask(sub, mqtt.TypeSuback); err != nil {
						return err
					}
					return r.Goodbye()
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
}

// awaitRoutes waits until every node holds all filters, or else until the cluster holds three copies of each.
func awaitRoutes(t *testing.T, c *harness.Cluster, everywhere bool, filters int) {
	want := 3 * filters
	if everywhere {
		want = len(c.Nodes) * filters
	}
	err := harness.Until(t.Context(), 5*time.Minute, "the routes to settle", func(ctx context.Context) error {
		m, err := c.Metrics(ctx)
		if got := int(m.Sum("flotilla_routes")); err == nil && got != want {
			harness.Pause(ctx, time.Second)
			return fmt.Errorf("the nodes hold %d filters, want %d", got, want)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// publishCost publishes to random devices with QoS 1: one message at a time for the latency, and then from many
// connections for the CPU time.
func publishCost(t *testing.T, c *harness.Cluster, gateway *harness.Node, filters int) string {
	const connections = 128
	messages := max(min(filters, 100_000)/connections, 1) * connections
	publish := func(id, count int, delays *harness.Delays) {
		connect := &mqtt.Connect{Version: mqtt.V5, ClientID: fmt.Sprint("backend-", id), CleanStart: true}
		r, err := device.DialRaw(t.Context(), gateway.MQTTAddr(), connect, false)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = r.Close() }()
		for range count {
			began := time.Now()
			if code, err := r.Promise(deviceTopic(rand.IntN(filters)), 0); err != nil || code != mqtt.Success {
				t.Errorf("publish: %v, %v", code, err)
				return
			}
			delays.Add(time.Since(began))
		}
	}
	var single, loaded harness.Delays
	start := scrape(t, gateway)
	publish(0, 500, &single)
	before, err := c.Metrics(t.Context())
	middle := scrape(t, gateway)
	var wg sync.WaitGroup
	for id := range connections {
		wg.Go(func() { publish(id+1, messages/connections, &loaded) })
	}
	wg.Wait()
	after, err2 := c.Metrics(t.Context())
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	grown := func(from, to harness.Metrics, name string) float64 { return to.Sum(name) - from.Sum(name) }
	return fmt.Sprintf("one at a time: PUBACK %s, mean lookup %.0f µs; %d connections: PUBACK %s, %.0f µs of CPU per message, %.1f lookups per request",
		single.Take(), 1e6*grown(start, middle, "flotilla_route_lookup_duration_seconds_sum")/500,
		connections, loaded.Take(), 1e6*grown(before, after, "process_cpu_seconds_total")/float64(messages),
		grown(before, after, "flotilla_route_lookups_total")/max(grown(before, after, "flotilla_route_lookup_requests_total"), 1))
}
