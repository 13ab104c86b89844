package sim

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// formedWithDefaults bootstraps a cluster with the default timeouts instead of the simulation's shorter ones.
// change may be nil. The nodes cannot be restarted.
func formedWithDefaults(t *testing.T, o Options, change func(*cluster.Config)) *World {
	t.Helper()
	w := NewWorld(t, o)
	t.Cleanup(func() { w.Close(false) })
	for _, m := range w.nodes {
		cfg, defaults := w.config(m, 0), cluster.DefaultConfig()
		cfg.Raft.Heartbeat, cfg.Lease = defaults.Raft.Heartbeat, defaults.Lease
		cfg.Membership.StableFor = time.Hour
		if change != nil {
			change(&cfg)
		}
		n, err := cluster.Start(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		w.mu.Lock()
		m.node = n
		w.mu.Unlock()
	}
	if err := w.WaitReady(); err != nil {
		t.Fatal(err)
	}
	return w
}

// device is a client with a persistent session and a will, which records the topics that it receives.
type device struct {
	*mqttc.Client
	got chan string
}

func dialDevice(t *testing.T, w *World, m *machine, id string) (*device, error) {
	d := &device{got: make(chan string, 10_000)}
	var err error
	d.Client, err = mqttc.Dial(t.Context(), mqttc.Options{
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return w.Hub.Node("host-"+id).Dial(ctx, m.id+":1883")
		},
		ClientID: id, SessionExpiry: 3600, Will: &mqtt.Will{Topic: "will/" + id, QoS: 1},
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { d.got <- string(p.Topic) },
	})
	if err == nil {
		t.Cleanup(d.Abort)
	}
	return d, err
}

func mustDialDevice(t *testing.T, w *World, m *machine, id string, filters ...string) *device {
	t.Helper()
	d, err := dialDevice(t, w, m, id)
	if err != nil {
		t.Fatalf("connect %s to %s: %v", id, m.id, err)
	}
	for _, f := range filters {
		if err := d.subscribe(t, f); err != nil {
			t.Fatalf("subscribe to %s: %v", f, err)
		}
	}
	return d
}

func (d *device) subscribe(t *testing.T, filter string) error {
	_, err := d.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: filter, QoS: 1})
	return err
}

// publish returns a channel that gets the outcome of a QoS 1 publish.
func (d *device) publish(t *testing.T, topic string) <-chan error {
	acked := make(chan error, 1)
	go func() {
		_, err := d.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), QoS: 1})
		acked <- err
	}()
	return acked
}

// receives reports whether a message with the topic arrives within limit.
func (d *device) receives(topic string, limit time.Duration) bool {
	for late := time.After(limit); ; {
		select {
		case got := <-d.got:
			if got == topic {
				return true
			}
		case <-late:
			return false
		}
	}
}

// longestGap publishes for a while, and returns the longest time between two acknowledgements.
func (d *device) longestGap(t *testing.T, topic string, lasting time.Duration) (gap time.Duration) {
	for began, last := time.Now(), time.Now(); time.Since(began) < lasting; time.Sleep(20 * time.Millisecond) {
		if err := <-d.publish(t, topic); err != nil {
			t.Errorf("publish to %s: %v", topic, err)
			break
		}
		gap, last = max(gap, time.Since(last)), time.Now()
	}
	return gap
}

// TestFailoverDeadlines_I27 fails a node that leads a shard, and measures what clients see with the default
// settings. A loss of power looks like a freeze to the other nodes.
func TestFailoverDeadlines_I27(t *testing.T) {
	for _, c := range []struct {
		name         string
		freeze       bool
		acks, routes time.Duration
	}{
		{"crash", false, 500 * time.Millisecond, time.Second},
		{"freeze", true, 1500 * time.Millisecond, 3 * time.Second},
	} {
		for controlLeader, role := range []string{"control leader", "control follower"} {
			t.Run(c.name+" of a "+role, func(t *testing.T) {
				bubble(t, 94, func(t *testing.T, o Options) {
					w := formedWithDefaults(t, o, nil)
					w.leads(t, 0, w.nodes[controlLeader])
					w.leads(t, 1, w.nodes[0])
					w.leads(t, 2, w.nodes[0])
					acks, moved, suback := measureFailover(t, w, c.freeze)
					t.Logf("acknowledgements %v, moved session %v, SUBACK %v", acks, moved, suback)
					if acks > c.acks || moved > c.routes || suback > c.routes {
						t.Errorf("I27: want acknowledgements within %v, and the others within %v", c.acks, c.routes)
					}
				})
			})
		}
	}
}

// measureFailover fails the first node while every gateway holds a routing lease.
func measureFailover(t *testing.T, w *World, freeze bool) (acks, moved, suback time.Duration) {
	victim := w.nodes[0]
	mustDialDevice(t, w, victim, "mover", "data")
	pub, sub := mustDialDevice(t, w, w.nodes[1], "publisher"), mustDialDevice(t, w, w.nodes[2], "subscriber")
	pub.longestGap(t, "nobody", time.Second)
	w.Crash(freeze, 0, victim)
	failed := time.Now()
	var wg sync.WaitGroup
	wg.Go(func() { acks = pub.longestGap(t, "data", 2*time.Second) })
	wg.Go(func() {
		if err := sub.subscribe(t, "new"); err != nil {
			t.Errorf("subscribe: %v", err)
		}
		suback = time.Since(failed)
	})
	if d, err := dialDevice(t, w, w.nodes[2], "mover"); err != nil || !d.receives("data", readyLimit) {
		t.Errorf("the moved session gets no message: %v", err)
	}
	moved = time.Since(failed)
	wg.Wait()
	return acks, moved, suback
}

// cutOff is a cluster whose first node leads the control group, whose second one leads the only shard, and
// whose third one is about to be cut off with a publisher on it.
type cutOff struct {
	*World
	gateway  *machine
	pub, sub *device
}

func newCutOff(t *testing.T, o Options, change func(*cluster.Config)) *cutOff {
	o.Shards = 1
	c := &cutOff{World: formedWithDefaults(t, o, change)}
	c.gateway = c.nodes[2]
	c.leads(t, 0, c.nodes[0])
	c.leads(t, 1, c.nodes[1])
	c.sub, c.pub = mustDialDevice(t, c.World, c.nodes[0], "subscriber", "will/#"), mustDialDevice(t, c.World, c.gateway, "publisher")
	c.pub.longestGap(t, "nobody", time.Second)
	return c
}

// publishAfterSuback subscribes on the majority's side, and then publishes on the gateway that is cut off.
func (c *cutOff) publishAfterSuback(t *testing.T) <-chan error {
	if err := c.sub.subscribe(t, "new"); err != nil {
		t.Fatalf("subscribe: %v", err)
	}
	return c.pub.publish(t, "new")
}

func stillPaused(t *testing.T, acked <-chan error, when string) {
	t.Helper()
	select {
	case err := <-acked:
		t.Fatalf("I5: the publish was answered %s (error %v)", when, err)
	case <-time.After(400 * time.Millisecond):
	}
}

// resumes heals the network, and checks that the publish arrives and that nobody was disconnected.
func (c *cutOff) resumes(t *testing.T, acked <-chan error) {
	t.Helper()
	c.Hub.HealAll()
	if err := <-acked; err != nil {
		t.Fatalf("the paused publish failed: %v", err)
	}
	if !c.sub.receives("new", time.Second) {
		t.Error("I5: published after the SUBACK, acknowledged, and never delivered")
	}
	if c.sub.receives("will/publisher", 6*time.Second) {
		t.Error("the pause has fired a will")
	}
}

// TestRoutingLeaseIsCheapToLose_I5 follows a publish that waits for its gateway's routing lease. A renewal is
// not enough while the routes are missing, even from a control leader that did not fence the gateway itself.
func TestRoutingLeaseIsCheapToLose_I5(t *testing.T) {
	bubble(t, 95, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		c.leads(t, 0, c.nodes[1])
		c.cutPeers(c.gateway)
		acked := c.publishAfterSuback(t)
		stillPaused(t, acked, "without a routing lease")
		c.leads(t, 0, c.nodes[0])
		c.Hub.Heal(c.gateway.id, c.nodes[0].id)
		c.Hub.Heal(c.nodes[0].id, c.gateway.id)
		stillPaused(t, acked, "without the shard's routes")
		stillPaused(t, acked, "without the shard's routes")
		c.resumes(t, acked)
	})
}

// TestPausedPublishOfAMovedSession_I9 checks that a publish does not leave a paused gateway after its client has
// moved to another node.
func TestPausedPublishOfAMovedSession_I9(t *testing.T) {
	bubble(t, 96, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		if err := c.pub.subscribe(t, "commands"); err != nil {
			t.Fatal(err)
		}
		c.cutPeers(c.gateway)
		acked := c.publishAfterSuback(t)
		mustDialDevice(t, c.World, c.nodes[1], "publisher")
		c.Hub.HealAll()
		if err := <-acked; err == nil || c.sub.receives("new", 2*time.Second) {
			t.Errorf("I9: the old connection has published after the takeover (error %v)", err)
		}
	})
}

// TestGatewayWithoutRoutesGivesUp checks that publishes do not wait for ever on a gateway that reaches the control
// leader, but not the leader of a shard.
func TestGatewayWithoutRoutesGivesUp(t *testing.T) {
	bubble(t, 97, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		c.cutPeers(c.gateway)
		c.publishAfterSuback(t)
		c.Hub.Heal(c.gateway.id, c.nodes[0].id)
		c.Hub.Heal(c.nodes[0].id, c.gateway.id)
		closedWithin(t, c.pub.Client, "without routes", 6*time.Second)
	})
}

// TestSlowClusterDisconnectsNobody runs with fsyncs of 10 ms, and then with renewals that take longer than the
// routing lease lasts.
func TestSlowClusterDisconnectsNobody(t *testing.T) {
	bubble(t, 98, func(t *testing.T, o Options) {
		o.Fsync = 10 * time.Millisecond
		c := newCutOff(t, o, nil)
		for _, m := range c.nodes {
			m.disk.SetDelay(o.Fsync)
		}
		for i := range 20 {
			if err := c.sub.subscribe(t, fmt.Sprint("filter/", i)); err != nil {
				t.Fatal(err)
			}
			if gap := c.pub.longestGap(t, "filter/0", 100*time.Millisecond); gap > 100*time.Millisecond {
				t.Errorf("acknowledgements paused for %v", gap)
			}
		}
		c.disableRemedies() // only one node is slow, so it would lose its leaderships
		for _, m := range c.nodes[:2] {
			c.Hub.SetDelay(c.gateway.id, m.id, 600*time.Millisecond, 0)
		}
		c.pub.longestGap(t, "filter/0", 6*time.Second)
		c.resumes(t, c.publishAfterSuback(t))
	})
}
