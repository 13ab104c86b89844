package backfill_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// member is a worker that records its jobs by topic.
type member struct {
	*mqttc.Client
	mu    sync.Mutex
	got   map[string][]string
	props string   // of the last job
	held  []uint16 // nil once it acknowledges its jobs
}

// join connects a worker, which holds up to 10 jobs until expect is called.
func (s *site) join(group string) *member {
	m := &member{got: map[string][]string{}, held: []uint16{}}
	var err error
	m.Client, err = clustertest.Connect(s.t.Context(), s.t, mqttc.Options{
		URL: "mqtt://" + s.Addrs().MQTT, ClientID: group, Clean: true, ManualAck: true, ReceiveMaximum: 10,
		OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
			m.mu.Lock()
			m.got[string(p.Topic)], m.props = append(m.got[string(p.Topic)], summary(p.Payload)), string(p.Props)
			holds := m.held != nil
			if holds {
				m.held = append(m.held, p.PacketID)
			}
			if m.mu.Unlock(); !holds {
				_ = c.Ack(p.QoS, p.PacketID, mqtt.Success)
			}
		},
	})
	s.must(nil, err)
	s.t.Cleanup(func() { _ = m.Close() })
	clustertest.Subscribe(s.t, m.Client, "$share/"+group+"/"+filter, 1)
	return m
}

// expect lets a worker drain its group, and checks that it has got exactly these jobs since the last call.
func (s *site) expect(m *member, batches ...map[string][]string) {
	s.t.Helper()
	m.mu.Lock()
	held := m.held
	m.held = nil
	m.mu.Unlock()
	for _, id := range held {
		s.must(nil, m.Ack(1, id, mqtt.Success))
	}
	s.awaitGroup(m.ClientID(), func(q view.Share) bool { return q.Group.Lag == 0 && q.Group.Waiting == "" })
	want := map[string][]string{}
	for _, batch := range batches {
		for topic, jobs := range batch {
			want[topic] = append(want[topic], jobs...)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.EqualFunc(m.got, want, slices.Equal) {
		s.t.Fatalf("got %v, want %v", m.got, want)
	}
	clear(m.got)
}

func (s *site) awaitGroup(name string, ok func(view.Share) bool) (q view.Share) {
	s.t.Helper()
	clustertest.WaitFor(s.t, time.Minute, "the group "+name, func() string {
		page, err := s.Shares(s.t.Context(), view.Query{Name: name, Limit: 100})
		if err != nil {
			return err.Error()
		}
		if q = page.Items[0]; ok(q) {
			return ""
		}
		return fmt.Sprintf("%+v %+v %+v", q, q.Declared, q.Group)
	})
	return q
}

func (s *site) group(name, from string, partitions int) *view.ConsumerGroup {
	s.t.Helper()
	q, err := s.DeclareQueue(s.t.Context(), view.NewQueue{Name: name, Filter: filter, Stream: "s", From: from, Partitions: partitions})
	s.must(q, err)
	return q.Group
}

func oneShard(t *testing.T) *site {
	nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) { c.Settings.Shards = 1 })
	return newSite(t, nodes[0], 1)
}

func TestGroupGetsEachMessageOnceThroughASplitAndALostLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards = 1 })
		s := newSite(t, nodes[0], 2)
		old := s.publish("yes", 200, 2)
		s.publish("no", 30, 0)
		leader := max(0, slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Groups.Leading(1) != nil }))
		s.Node = nodes[(leader+1)%3]
		var members []*member
		for i, name := range []string{"fewer", "equal", "more"} {
			if g := s.group(name, "earliest", i+1); g.Lag != 230 {
				t.Fatalf("%s: %+v", name, g)
			}
			members = append(members, s.join(name))
			s.awaitGroup(name, func(q view.Share) bool { return q.Queue > q.Assigned })
		}
		live := s.publish("yes", 101, 0) // more than the queues may hold
		plan, err := s.Grow(t.Context(), 2, view.SplitOptions{AcceptPause: true})
		s.must(plan, err)
		clustertest.WaitOperation(t, s.Node, plan.Operation.ID, "done")
		s.awaitGroup("fewer", func(q view.Share) bool { return q.Queue < 40 })
		clustertest.Stop(t, nodes[leader])
		for _, m := range members {
			s.expect(m, old, live)
		}
		s.must(s.RewindGroup(t.Context(), "more", filter, "earliest"))
		s.expect(members[2], old, live)
	})
}

func TestGroupFollowsItsStreamAndRewinds(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := oneShard(t), t.Context()
		s.publish("yes", 3, 0)
		m := s.join("g") // before the group exists
		s.group("g", "", 0)
		from := boundary()
		first := s.publish("yes", 10, 0)
		rest := s.publish("yes", 50, 0)
		s.awaitGroup("g", func(q view.Share) bool { return q.Assigned == 10 && q.Queue > 10 })
		s.must(s.RewindGroup(ctx, "g", filter, "latest"))
		s.expect(m, first)
		if g := s.group("g", "earliest", 0); g.Lag != 0 || g.Positions[0] != 64 {
			t.Fatalf("a repeated creation has moved the group: %+v", g)
		}
		s.must(s.RewindGroup(ctx, "g", filter, from.Format(time.RFC3339Nano)))
		s.expect(m, first, rest)
		s.must(s.RewindGroup(ctx, "g", filter, "0:14"))
		s.expect(m, rest)

		clustertest.Publish(t, m.Client, "t/0/yes", "qos0", 0)
		time.Sleep(100 * time.Millisecond)
		m.mu.Lock()
		if !strings.HasSuffix(m.props, "stream-position\x00\x0264") {
			t.Errorf("the last job has the properties %q", m.props)
		}
		m.mu.Unlock()
		s.expect(m, map[string][]string{"t/0/yes": {summary([]byte("qos0"))}})

		time.Sleep(time.Second)
		shard := s.Groups.ServingReplica(1).State
		before := shard.Applied()
		if time.Sleep(9 * time.Second); shard.Applied() > before+1 { // the shard's clock takes one
			t.Errorf("an idle group has made %d commits", shard.Applied()-before)
		}
	})
}

func TestGroupOutlivesRetentionAndItsStream(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := oneShard(t), t.Context()
		s.group("g", "earliest", 2)
		s.publish("yes", 7, 0)
		s.expire()
		missed := func(q view.Share) bool { return q.Group.Missed == 7 && q.Group.Lag == 0 }
		s.awaitGroup("g", missed)
		m := s.join("g")
		s.expect(m, s.publish("yes", 8, 0))
		if s.awaitGroup("g", missed); !s.group("late", "1980-01-01T00:00:00Z", 0).Truncated {
			t.Error("a start that retention has passed is not reported")
		}
		s.must(nil, s.DeleteStream(ctx, "s"))
		s.awaitGroup("g", func(q view.Share) bool { return q.Group.Waiting == "its stream was deleted" })
		s = newSite(t, s.Node, 3)
		want := s.publish("yes", 30, 0)
		s.expect(m, want)
	})
}

func TestGroupWithFullDeadLettersWaitsAndRefusesNoPublisher(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := oneShard(t), t.Context()
		s.must(s.DeclareQueue(ctx, view.NewQueue{Name: "g", Filter: filter, Stream: "s", QueueOptions: view.QueueOptions{DeadLetterExpired: true}}))
		pub := clustertest.Dial(t, s.Node, "pub", true, nil)
		for range 100 {
			clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("t/0/yes"), QoS: 1, HasExpiry: true, Expiry: 1})
		}
		time.Sleep(2 * time.Second)
		m := s.join("g")
		s.awaitGroup("g", func(q view.Share) bool { return strings.Contains(q.Group.Waiting, "dead letters") })
		want := s.publish("yes", 5, 0)
		s.must(s.PurgeQueue(ctx, view.QueueRef{Name: "g", Filter: filter, Dead: true}))
		s.expect(m, want)
		s.awaitGroup("g", func(q view.Share) bool { return q.Declared.DeadLetters == 20 })
	})
}

func TestGroupRefusals(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := oneShard(t), t.Context()
		refused := func(reason string) func(any, error) {
			return func(_ any, err error) {
				if !strings.Contains(fmt.Sprint(err), reason) {
					t.Errorf("got %v, want %q", err, reason)
				}
			}
		}
		s.must(s.DeclareQueue(ctx, view.NewQueue{Name: "g", Stream: "s", QueueOptions: view.QueueOptions{DeliveryLimit: 3}}))
		s.must(s.DeclareQueue(ctx, view.NewQueue{Name: "plain", Filter: "t/#"}))
		for reason, in := range map[string]view.NewQueue{
			"not found":           {Name: "n", Stream: "unknown"},
			"does not store":      {Name: "n", Stream: "s", Filter: "#"},
			"no place":            {Name: "n", Stream: "s", From: "17"},
			"future":              {Name: "n", Stream: "s", From: "2199-01-01T00:00:00Z"},
			"beyond the end":      {Name: "n", Stream: "s", From: "0:2"},
			"name its stream":     {Name: "n", Filter: filter, From: "earliest"},
			"does not apply":      {Name: "n", Stream: "s", QueueOptions: view.QueueOptions{DeadLetterOverflow: true}},
			"without a stream":    {Name: "plain", Stream: "s"},
			"as a consumer group": {Name: "g", Filter: "t/#"},
		} {
			refused(reason)(s.DeclareQueue(ctx, in))
		}
		refused("not found")(s.DeclareQueue(view.WithTenant(ctx, "other.1"), view.NewQueue{Name: "n", Stream: "s"}))
		refused("not a consumer group")(s.RewindGroup(ctx, "plain", "t/#", "earliest"))
		refused("share rewind")(s.StartBackfill(ctx, "s", view.BackfillRequest{Share: "g", Filter: "t/#"}))

		c := clustertest.Dial(t, s.Node, "c", true, nil)
		for key, want := range map[string]bool{"stream-offset": true, "other": false} {
			ack, err := c.SubscribeAnswer(ctx, &mqtt.Subscribe{
				Filters: []mqtt.SubscribeFilter{{Filter: "$share/g/t/#", QoS: 2}}, UserProps: []mqtt.UserProperty{{Key: key, Value: "earliest"}},
			})
			if len(ack.Codes) != 1 || ack.Codes[0] != 1 || strings.Contains(ack.ReasonString, "share rewind") != want {
				t.Errorf("with %s: %+v, %v", key, ack, err)
			}
		}
	})
}
