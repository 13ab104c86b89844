package gateway_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// entries is how many entries the shards' logs have.
func entries(t *testing.T, n *cluster.Node) (sum uint64) {
	t.Helper()
	for _, g := range n.Status(t.Context()).Groups {
		if g.Kind == "shard" {
			sum += g.AppliedIndex
		}
	}
	return sum
}

// TestManyFiltersShareTheirCommits: a durable subscriber gets its retained messages without a commit for each
// of its filters, whether they match or not.
func TestManyFiltersShareTheirCommits(t *testing.T) {
	t.Parallel()
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	const filters, every = 4000, 8
	pub := clustertest.Dial(t, n, "pub", true, nil)
	defer pub.Abort()
	for i := 0; i < filters; i += every {
		if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: fmt.Append(nil, "state/", i), Payload: []byte("x"), QoS: 1, Retain: true}, 0); err != nil {
			t.Fatal(err)
		}
	}
	clustertest.Publish(t, pub, "state/end", "x", 1)
	came := make(chan string, filters)
	sub := clustertest.Dial(t, n, "sub", false, func(_ *mqttc.Client, p *mqtt.Publish) { came <- string(p.Topic) })
	ask := make([]mqtt.SubscribeFilter, filters)
	for i := range ask {
		ask[i] = mqtt.SubscribeFilter{Filter: fmt.Sprint("state/", i), QoS: 1}
	}
	if _, err := sub.Subscribe(t.Context(), ask...); err != nil {
		t.Fatal(err)
	}
	before, start := entries(t, n), time.Now()
	seen := map[string]int{}
	late := time.After(time.Minute)
	for len(seen) < filters/every {
		select {
		case topic := <-came:
			seen[topic]++
		case <-late:
			t.Fatalf("%d of %d retained messages came", len(seen), filters/every)
		}
	}
	used := entries(t, n) - before
	t.Logf("%d entries, %v", used, time.Since(start).Round(time.Millisecond))
	if used > filters/10 { // acknowledgements among them
		t.Errorf("%d entries for %d filters", used, filters)
	}
	for topic, n := range seen {
		if n != 1 {
			t.Errorf("%s came %d times", topic, n)
		}
	}
	// What is under way when the client comes back is found without a search through all filters.
	sub.Abort()
	start = time.Now()
	again := clustertest.Dial(t, n, "sub", false, nil)
	defer again.Abort()
	if !again.SessionPresent() {
		t.Error("the session is gone")
	}
	t.Logf("connected again after %v", time.Since(start).Round(time.Millisecond))
}

// TestRetainedComesOnce: who subscribes and leaves at once gets what was retained before, and what is
// published later, each once.
func TestRetainedComesOnce(t *testing.T) { clustertest.Simulate(t, testRetainedComesOnce) }

func testRetainedComesOnce(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	defer pub.Abort()
	keep := func(topic, payload string, qos byte) {
		t.Helper()
		if _, err := pub.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos, Retain: true}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 12 {
		id := fmt.Sprint("lamp", i)
		keep(id+"/before", "old", 1)
		came := make(chan string, 10) // on both connections: the first may be fast enough for some
		hear := func(_ *mqttc.Client, p *mqtt.Publish) {
			if !p.Dup {
				came <- string(p.Topic[len(id):]) + " " + string(p.Payload)
			}
		}
		c := clustertest.Dial(t, n, id, false, hear)
		clustertest.Subscribe(t, c, id+"/#", 2)
		_ = c.Disconnect(t.Context(), mqtt.NormalDisconnection) // before the replay has come far
		keep(id+"/later", "new", 2)
		clustertest.Publish(t, pub, id+"/end", "x", 1)
		c = clustertest.Dial(t, n, id, false, hear)
		if !c.SessionPresent() {
			t.Fatal("the session is gone")
		}
		seen := map[string]int{}
		late := time.After(time.Minute)
		next := func() string {
			select {
			case m := <-came:
				seen[m]++
				return m
			case <-late:
				t.Fatalf("%s: only %v came", id, seen)
				return ""
			}
		}
		for len(seen) < 3 {
			next()
		}
		clustertest.WaitFor(t, time.Minute, "the end of the replay", func() string {
			if p := n.Gateway.PendingReplays(id); p > 0 {
				return "it goes on"
			}
			return ""
		})
		clustertest.Publish(t, pub, id+"/fence", "x", 1)
		for next() != "/fence x" {
		}
		for _, m := range []string{"/before old", "/later new", "/end x"} {
			if seen[m] != 1 {
				t.Errorf("%s: %q came %d times", id, m, seen[m])
			}
		}
		c.Abort()
	}
}

// TestReplayGoesOnOnAnotherNode: a durable session gets every retained message
// once acknowledged, though it moves to another node while it gets them.
func TestReplayGoesOnOnAnotherNode(t *testing.T) {
	clustertest.Simulate(t, testReplayGoesOnOnAnotherNode)
}

func testReplayGoesOnOnAnotherNode(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, nil)
	pub := clustertest.Dial(t, nodes[0], "pub", true, nil)
	defer pub.Abort()
	const topics = 300
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for i := range topics {
		p := &mqtt.Publish{Topic: []byte(fmt.Sprintf("kept/%03d", i)), Payload: []byte(fmt.Sprint("k", i)), QoS: 1, Retain: true}
		if _, err := pub.Publish(ctx, p); err != nil {
			t.Fatal(err)
		}
	}
	var mu sync.Mutex
	acked := map[string]bool{}
	session := func(n *cluster.Node, stopAt int) *mqttc.Client {
		opt := mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "dev", SessionExpiry: 3600, ReceiveMaximum: 20}
		opt.OnMessage = func(c *mqttc.Client, p *mqtt.Publish) {
			mu.Lock()
			defer mu.Unlock()
			if !p.Retain {
				t.Errorf("%s came without RETAIN", p.Topic)
			}
			if acked[string(p.Topic)] && !p.Dup {
				t.Errorf("%s came again", p.Topic)
			}
			acked[string(p.Topic)] = true
			if stopAt > 0 && len(acked) >= stopAt {
				c.Abort()
			}
		}
		m, err := clustertest.Connect(ctx, t, opt)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	first := session(nodes[1], 50)
	if _, err := first.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "kept/#", QoS: 1}); err != nil {
		t.Fatal(err)
	}
	<-first.Done()
	second := session(nodes[2], 150)
	<-second.Done()
	third := session(nodes[0], 0)
	defer third.Abort()
	clustertest.WaitFor(t, 20*time.Second, "all retained messages", func() string {
		mu.Lock()
		defer mu.Unlock()
		if len(acked) == topics {
			return ""
		}
		return fmt.Sprint("have ", len(acked))
	})
}
