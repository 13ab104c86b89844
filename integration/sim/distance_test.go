package sim

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// distant is a cluster with the default timeouts and fsyncs of 1 ms, whose leaders are in zone a.
type distant struct {
	*World
	t       *testing.T
	zones   string // one letter for each node
	clients int
}

// atDistance runs fn on the zones "abc", or on the sites "aabb".
func atDistance(t *testing.T, zones string, shards int, rtt time.Duration, fn func(d *distant)) {
	t.Run(zones, func(t *testing.T) {
		bubble(t, 1, func(t *testing.T, o Options) {
			o.Nodes, o.Replicas, o.Shards = len(zones), len(zones), shards
			o.Fsync, o.Sync, o.SnapshotAfter = time.Millisecond, time.Microsecond, 256<<20
			o.Configure = func(c *cluster.Config) {
				defaults := cluster.DefaultConfig()
				c.Raft.Heartbeat, c.Lease, c.Zone = defaults.Raft.Heartbeat, defaults.Lease, string(zones[c.NodeID[1]-'1'])
			}
			d := &distant{World: NewWorld(t, o), t: t, zones: zones}
			t.Cleanup(func() {
				d.Close(false)
				report(t, d.World)
			})
			d.eachLongLink(func(from, to string) { d.Hub.SetDelay(from, to, rtt/2, 0) })
			d.check(d.form())
			if zones == "aabb" {
				d.changeSetting("sites", "a,b")
				(&stretched{World: d.World, t: t, zones: map[string][]*machine{"a": d.nodes}}).await("a", view.SitesProtected)
			}
			d.changeSetting("placement.leader_zones", "a")
			d.check(d.until(readyLimit, func() error {
				for g := range uint32(shards + 1) {
					if id := d.node(0).Groups.LeaderOf(g); id == "" || zones[id[1]-'1'] != 'a' {
						return fmt.Errorf("%q leads group %d", id, g)
					}
				}
				return nil
			}))
			time.Sleep(5 * time.Second)
			fn(d)
		})
	})
}

func (d *distant) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *distant) node(i int) *cluster.Node { return d.running(d.nodes[i]) }

// leader returns the index of the node that leads the first shard.
func (d *distant) leader() int { return int(d.node(0).Groups.LeaderOf(1)[1] - '1') }

func (d *distant) eachLongLink(fn func(from, to string)) {
	for i, a := range d.nodes {
		for j, b := range d.nodes {
			if d.zones[i] != d.zones[j] {
				fn(a.id, b.id)
			}
		}
	}
}

// connect starts a persistent session.
func (d *distant) connect(node int, received func()) *mqttc.Client {
	d.clients++
	c, err := mqttc.Dial(d.t.Context(), mqttc.Options{
		ClientID: fmt.Sprint("c", d.clients), SessionExpiry: 3600,
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return d.Hub.Node("load").Dial(ctx, d.nodes[node].host+":1883")
		},
		OnMessage: func(*mqttc.Client, *mqtt.Publish) { received() },
	})
	d.check(err)
	d.t.Cleanup(func() { c.Abort() })
	return c
}

func (d *distant) subscribe(c *mqttc.Client, filter string, qos byte) {
	_, err := c.Subscribe(d.t.Context(), mqtt.SubscribeFilter{Filter: filter, QoS: qos})
	d.check(err)
}

// bytesBetweenZones returns the bytes that all nodes have sent to other zones.
func (d *distant) bytesBetweenZones() (sum float64) {
	for i := range d.nodes {
		families, err := d.node(i).Cfg.Registerer.(prometheus.Gatherer).Gather()
		d.check(err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				l := m.GetLabel() // dir, node_zone, peer_zone
				if f.GetName() == "flotilla_zone_bytes_total" && l[0].GetValue() == "out" && l[1].GetValue() != l[2].GetValue() {
					sum += m.GetCounter().GetValue()
				}
			}
		}
	}
	return sum
}

// saturate has 24 clients of a node publish messages of 4 KiB to a subscriber there, and waits for all of them. It
// returns the MB/s that were delivered after the first second, and the bytes between zones per payload byte.
func (d *distant) saturate(node int, measure time.Duration) (rate, overhead float64) {
	const size = 4096
	var sent, received atomic.Int64
	topic := fmt.Sprint("load/", d.clients)
	d.subscribe(d.connect(node, func() { received.Add(size) }), topic, 1)
	publishers := make([]*mqttc.Client, 24)
	for i := range publishers {
		publishers[i] = d.connect(node, nil)
	}
	before, end := d.bytesBetweenZones(), time.Now().Add(time.Second+measure)
	var all sync.WaitGroup
	for _, c := range publishers {
		all.Go(func() {
			for payload := make([]byte, size); time.Now().Before(end); sent.Add(size) {
				if _, err := c.Send(d.t.Context(), &mqtt.Publish{Topic: []byte(topic), QoS: 1, Payload: payload}, 0); err != nil {
					d.t.Error(err)
					return
				}
			}
		})
	}
	time.Sleep(time.Second)
	early := received.Load()
	time.Sleep(measure)
	rate = float64(received.Load()-early) / 1e6 / measure.Seconds()
	all.Wait()
	d.check(d.until(drainLimit, func() error {
		if received.Load() != sent.Load() {
			return fmt.Errorf("%d of %d bytes were delivered", received.Load(), sent.Load())
		}
		return nil
	}))
	overhead = (d.bytesBetweenZones() - before) / float64(sent.Load())
	d.t.Logf("clients in zone %c: %.1f MB/s, %.2f bytes between zones per payload byte", d.zones[node], rate, overhead)
	return rate, overhead
}

func TestDistanceThroughput(t *testing.T) {
	for _, zones := range []string{"abc", "aabb"} {
		atDistance(t, zones, 1, 70*time.Millisecond, func(d *distant) {
			if rate, overhead := d.saturate(0, 1500*time.Millisecond); rate < 25 || overhead < 2 || overhead > 2.2 {
				d.t.Error("want 25 MB/s, and one copy for each of the two distant replicas")
			}
			if os.Getenv("FLOTILLA_SIM_FIGURES") != "" {
				d.saturate(2, 2*time.Second)
			}
		})
	}
}

// TestDistanceNarrowLink takes most of the bandwidth away when the windows have grown. That must cost no election,
// no connection and no message.
func TestDistanceNarrowLink(t *testing.T) {
	for zones, node := range map[string]int{"abc": 0, "aabb": 2} {
		atDistance(t, zones, 1, 70*time.Millisecond, func(d *distant) {
			g := d.node(0).Groups.Replica(1).Group
			term, start := g.Status().Term, d.bytesBetweenZones()
			go func() {
				for d.t.Context().Err() == nil && d.bytesBetweenZones() < start+30e6 {
					time.Sleep(100 * time.Millisecond)
				}
				d.eachLongLink(func(from, to string) { d.Hub.SetBandwidth(from, to, 4e6) })
			}()
			if rate, _ := d.saturate(node, 5*time.Second); rate < 1.5 || g.Status().Term != term {
				d.t.Errorf("%.1f MB/s, and the term went from %d to %d", rate, term, g.Status().Term)
			}
		})
	}
}

func TestDistanceCatchUp(t *testing.T) {
	for _, zones := range []string{"abc", "aabb"} {
		atDistance(t, zones, 1, 80*time.Millisecond, func(d *distant) {
			d.subscribe(d.connect(0, func() {}), "t", 1)
			publishers := []*mqttc.Client{d.connect(0, nil), d.connect(0, nil), d.connect(0, nil), d.connect(0, nil)}
			publish := func(i int) {
				_, err := publishers[i%len(publishers)].Send(d.t.Context(), &mqtt.Publish{Topic: []byte("t"), QoS: 1, Payload: make([]byte, 100)}, 0)
				d.check(err)
				time.Sleep(time.Millisecond)
			}
			leader, far := d.node(d.leader()).Groups.Replica(1).Group, d.node(2).Groups.Replica(1).Group
			d.Hub.Isolate("n3")
			for i := range 3000 {
				publish(i)
			}
			d.Hub.Partition([]string{"n1", "n2", "n3", "n4"})
			healed := time.Now()
			for behind := true; behind; {
				last := leader.Status().LastIndex
				for i := range 100 {
					publish(i)
				}
				if behind = far.Status().LastIndex < last; time.Since(healed) > 3*time.Second {
					d.t.Fatalf("the replica has %d of %d entries", far.Status().LastIndex, last)
				}
			}
			d.t.Log("caught up after", time.Since(healed))
		})
	}
}

// operationTimes returns how long each operation takes for several clients of a node.
func (d *distant) operationTimes(node int) map[string][]time.Duration {
	took := map[string][]time.Duration{}
	timed := func(name string, fn func()) {
		time.Sleep(300 * time.Millisecond)
		began := time.Now()
		fn()
		took[name] = append(took[name], time.Since(began))
	}
	for range 7 {
		var s *mqttc.Client
		p, got := d.connect(node, nil), make(chan struct{}, 8)
		topic := fmt.Sprint("t/", d.clients)
		publish := func(topic string, qos byte, retain bool) {
			_, err := p.Publish(d.t.Context(), &mqtt.Publish{Topic: []byte(topic), QoS: qos, Retain: retain, Payload: []byte("x")})
			d.check(err)
		}
		timed("CONNECT", func() { s = d.connect(node, func() { got <- struct{}{} }) })
		timed("SUBSCRIBE", func() { d.subscribe(s, "other/"+topic+"/#", 1) })
		timed("SUBSCRIBE with QoS 2", func() { d.subscribe(s, topic, 2) })
		d.subscribe(s, "$share/g/jobs/"+topic, 1)
		timed("shared", func() { publish("jobs/"+topic, 1, false); <-got })
		timed("PUBACK", func() { publish(topic, 1, false) })
		timed("retained", func() { publish(topic, 1, true) })
		timed("QoS 2", func() { publish(topic, 2, false) })
	}
	return took
}

func TestDistanceRoundTrips(t *testing.T) {
	const rtt = 30 * time.Millisecond
	want := map[string][2]int{ // in the leaders' zone, and in another
		"CONNECT": {1, 2}, "PUBACK": {1, 2}, "retained": {2, 3}, "shared": {2, 3}, "QoS 2": {3, 5},
		"SUBSCRIBE": {3, 5}, "SUBSCRIBE with QoS 2": {4, 7},
	}
	for _, zones := range []string{"abc", "aabb"} {
		atDistance(t, zones, 8, rtt, func(d *distant) {
			before := d.bytesBetweenZones()
			time.Sleep(10 * time.Second)
			d.t.Logf("idle: %.1f kB/s between zones", (d.bytesBetweenZones()-before)/10e3)
			for i, node := range []int{0, 2} {
				for name, times := range d.operationTimes(node) {
					took := median(times)
					d.t.Logf("zone %c: %s takes %v", zones[node], name, took.Round(time.Millisecond))
					if trips := int(took / rtt); trips > want[name][i] {
						d.t.Errorf("zone %c: %s takes %d round trips, want %d", zones[node], name, trips, want[name][i])
					}
				}
			}
		})
	}
}
