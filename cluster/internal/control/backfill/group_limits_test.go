package backfill_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// publishSized publishes messages of one size on one topic.
func (s *site) publishSized(count, size int) {
	for range count {
		s.must(s.BeginPublish(s.t.Context(), &view.Message{Topic: "t/big/yes", Payload: strings.Repeat("x", size), QoS: 1})())
	}
}

// worker connects a member of the group "g".
func (s *site) worker(o mqttc.Options) {
	o.URL, o.Clean = "mqtt://"+s.Addrs().MQTT, true
	c, err := clustertest.Connect(s.t.Context(), s.t, o)
	s.must(c, err)
	s.t.Cleanup(func() { _ = c.Close() })
	clustertest.Subscribe(s.t, c, "$share/g/"+filter, 1)
}

func TestGroupPassesJobsThatFitOnlyAnOfflineWorker(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := oneShard(t)
		s.group("g", "", 0)
		s.queue("g")
		s.worker(mqttc.Options{ClientID: "small", EditConnect: func(c *mqtt.Connect) { c.MaximumPacketSize = 500 }})
		s.publishSized(25, 1000)
		s.publish("yes", 30, 0)
		s.awaitGroup("g", func(q view.Share) bool { return q.Queue == 25 && q.Group.Lag == 25 })
	})
}

func TestGroupIsNotTruncatedByOlderMessages(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := oneShard(t)
		s.publish("yes", 3, 0)
		from := boundary()
		s.expire()
		if s.group("g", from.Format(time.RFC3339Nano), 0).Truncated {
			t.Error("the group is truncated, although retention has removed only messages before its start")
		}
	})
}

func TestGroupStopsGrowingAtAFullQuota(t *testing.T) {
	reject := func(c *mqttc.Client, p *mqtt.Publish) { _ = c.Ack(1, p.PacketID, mqtt.UnspecifiedError) }
	for name, onMessage := range map[string]func(*mqttc.Client, *mqtt.Publish){"one worker hangs": nil, "dead letters": reject} {
		t.Run(name, func(t *testing.T) {
			clustertest.Simulate(t, func(t *testing.T) {
				s, ctx := oneShard(t), t.Context()
				setQuota := func(bytes uint64) {
					s.must(s.Access.ChangeTenant(ctx, "default", view.TenantChange{Limits: map[string]uint64{"quota.inbox_bytes": bytes}}))
				}
				s.must(s.DeclareQueue(ctx, view.NewQueue{
					Name: "g", Filter: filter, Stream: "s", Strategy: "hash_topic", QueueOptions: view.QueueOptions{Prefetch: 1},
				}))
				s.publishSized(30, 256<<10)
				setQuota(1 << 20)
				time.Sleep(2 * time.Second)
				for _, id := range []string{"a", "b"} {
					s.worker(mqttc.Options{ClientID: id, ManualAck: true, OnMessage: onMessage})
				}
				time.Sleep(5 * time.Second)
				s.awaitGroup("g", func(q view.Share) bool {
					return q.Group.Positions[0] == 17 && strings.Contains(q.Group.Waiting, "quota")
				})
				setQuota(1 << 30)
				s.awaitGroup("g", func(q view.Share) bool { return q.Group.Positions[0] == 31 && q.Group.Waiting == "" })
			})
		})
	}
}

func TestGroupDrainsOnALowDiskButDoesNotGrow(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var used atomic.Int64
		nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) {
			c.Settings.Shards, c.Limits.DiskFreeMin = 1, 1<<30
			c.Limits.DiskFree = func() (int64, error) { return 1<<40 - used.Load(), nil }
		})
		s := newSite(t, nodes[0], 1)
		s.group("working", "", 0)
		s.must(s.DeclareQueue(t.Context(), view.NewQueue{Name: "g", Filter: filter, Stream: "s"}))
		s.publishSized(30, 256<<10)
		used.Store(1<<40 - 3<<28)
		clustertest.WaitFor(t, time.Minute, "a refused publish", func() string {
			if _, err := s.BeginPublish(t.Context(), &view.Message{Topic: "t/other", QoS: 1})(); err == nil {
				return "it was accepted"
			}
			return ""
		})
		c := clustertest.Dial(t, s.Node, "working", true, nil)
		defer c.Abort()
		clustertest.Subscribe(t, c, "$share/working/"+filter, 1)
		s.awaitGroup("working", func(q view.Share) bool { return q.Group.Lag == 0 && q.Group.Waiting == "" })

		s.worker(mqttc.Options{ClientID: "rejects", ManualAck: true, OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
			_ = c.Ack(1, p.PacketID, mqtt.UnspecifiedError)
		}})
		time.Sleep(5 * time.Second)
		s.awaitGroup("g", func(q view.Share) bool {
			return q.Declared.DeadLetters == 16 && strings.Contains(q.Group.Waiting, "disk")
		})
	})
}

func TestGroupRefusesAWorkerWithQoS0(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := oneShard(t), t.Context()
		s.must(s.DeclareQueue(ctx, view.NewQueue{Name: "g", Filter: filter, Stream: "s", Partitions: 2}))
		want := s.publish("yes", 20, 0)
		c := clustertest.Dial(t, s.Node, "c", true, nil)
		ack, err := c.SubscribeAnswer(ctx, &mqtt.Subscribe{Filters: []mqtt.SubscribeFilter{{Filter: "$share/g/" + filter}}})
		if len(ack.Codes) != 1 || !ack.Codes[0].Failed() {
			t.Errorf("%+v, %v", ack, err)
		}
		clustertest.Publish(t, c, "t/zero/yes", "0", 0)
		time.Sleep(time.Second)
		s.expect(s.join("g"), want, map[string][]string{"t/zero/yes": {summary([]byte("0"))}})
	})
}

func TestSlowPurgeOfAGroupDropsOnlyQueuedJobs(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := oneShard(t)
		s.group("g", "", 2)
		s.publish("yes", 100, 0)
		s.join("g")
		time.Sleep(time.Second)
		q := s.awaitGroup("g", func(q view.Share) bool { return q.Queue > q.Assigned })
		time.AfterFunc(5*time.Second, clustertest.HoldLane(s.Node, 1))
		var dropped uint64
		for more := true; more; time.Sleep(time.Second) { // the API's client repeats the request too
			out, err := s.PurgeQueue(t.Context(), view.QueueRef{Name: "g", Filter: filter})
			s.must(out, err)
			dropped, more = dropped+out.Messages, out.More
		}
		if waiting := q.Queue - q.Assigned; dropped != waiting {
			t.Errorf("dropped %d jobs, but %d were waiting", dropped, waiting)
		}
	})
}

func TestGroupDropsNoJobAfterExpiryIsTurnedOff(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := oneShard(t), t.Context()
		s.must(s.DeclareQueue(ctx, view.NewQueue{Name: "g", Filter: filter, Stream: "s", QueueOptions: view.QueueOptions{DeadLetterExpired: true}}))
		m := s.join("g")
		for range 15 {
			clustertest.Send(t, m.Client, mqtt.Publish{Topic: []byte("t/0/yes"), QoS: 1, HasExpiry: true, Expiry: 3})
		}
		s.awaitGroup("g", func(q view.Share) bool { return q.Queue == 15 })
		s.must(s.ChangeQueue(ctx, "g", filter, view.QueueChange{DeadLetterExpired: new(false)}))
		time.Sleep(5 * time.Second)
		s.must(nil, m.Close())
		s.awaitGroup("g", func(q view.Share) bool { return q.Assigned == 0 && q.Queue+q.Declared.DeadLetters == 15 })
	})
}
