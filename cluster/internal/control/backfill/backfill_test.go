package backfill_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/backfill"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const filter = "t/+/yes"

// site is a node of a cluster with the stream "s", whose queues hold 80 messages.
type site struct {
	*cluster.Node
	t *testing.T
}

func newSite(t *testing.T, n *cluster.Node, partitions int) *site {
	s := &site{n, t}
	s.must(n.ChangeSettings(t.Context(), map[string]string{"share.max_messages": "80", "share.partitions": fmt.Sprint(partitions)}, false))
	s.must(n.CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "t/#", MaxAgeS: 3600, Partitions: partitions}))
	clustertest.WaitFor(t, 30*time.Second, "the limit in every shard", func() string {
		for shard := range n.Groups.RoutedShards() {
			if r := n.Groups.ServingReplica(shard + 1); r == nil || r.State.Settings().ShareMaxMessages != 80 {
				return fmt.Sprint("shard ", shard+1)
			}
		}
		return ""
	})
	return s
}

func (s *site) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func summary(payload []byte) string {
	return fmt.Sprintf("%.4s:%x", payload, crc32.ChecksumIEEE(payload))
}

// publish spreads messages over five topics, and returns them by topic. The first large ones travel in parts.
func (s *site) publish(suffix string, count, large int) map[string][]string {
	sent := map[string][]string{}
	var waits []func() (view.Published, error)
	for i := range count {
		m := view.Message{Topic: fmt.Sprint("t/", i%5, "/", suffix), Payload: fmt.Sprintf("%04d %d", i, count), QoS: 1}
		if i < large {
			m.Payload = strings.Repeat(m.Payload, 70_000)
		}
		sent[m.Topic], waits = append(sent[m.Topic], summary([]byte(m.Payload))), append(waits, s.BeginPublish(s.t.Context(), &m))
	}
	for _, wait := range waits {
		s.must(wait())
	}
	return sent
}

// queue creates a shared subscription whose only member is offline.
func (s *site) queue(name string) view.BackfillRequest {
	c := clustertest.Dial(s.t, s.Node, name, false, nil)
	clustertest.Subscribe(s.t, c, "$share/"+name+"/"+filter, 1)
	s.must(nil, c.Disconnect(s.t.Context(), mqtt.Success))
	return view.BackfillRequest{Share: name, Filter: filter}
}

func (s *site) start(req view.BackfillRequest) string {
	s.t.Helper()
	b, err := s.StartBackfill(s.t.Context(), "s", req)
	s.must(b, err)
	return b.ID
}

func (s *site) await(id, want string) (b view.Backfill) {
	s.t.Helper()
	clustertest.WaitFor(s.t, 30*time.Second, want, func() string {
		var err error
		if b, err = s.Backfill(s.t.Context(), id); strings.HasPrefix(b.State+": "+b.Waiting+b.Error, want) {
			return ""
		}
		return fmt.Sprint(b, err)
	})
	return b
}

func (s *site) drain(name string, onMessage func(*mqttc.Client, *mqtt.Publish)) {
	c := clustertest.Dial(s.t, s.Node, name, false, onMessage)
	s.t.Cleanup(func() { _ = c.Close() })
}

// expire lets retention empty the stream.
func (s *site) expire() {
	age := uint32(1)
	s.must(s.ChangeStream(s.t.Context(), "s", view.StreamChange{MaxAgeS: &age}))
	clustertest.WaitFor(s.t, 30*time.Second, "retention", func() string {
		if st, err := s.StreamOf(s.t.Context(), "s"); err != nil || st.Messages > 0 {
			return fmt.Sprint(st, err)
		}
		return ""
	})
}

// boundary returns a time after all earlier publishes, and not after any later one.
func boundary() *time.Time {
	at := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
	time.Sleep(time.Until(at))
	return &at
}

func TestRangeArrivesInOrderAfterASplitAndALostLeader(t *testing.T) {
	clustertest.Simulate(t, testRangeArrivesInOrderAfterASplitAndALostLeader)
}

func testRangeArrivesInOrderAfterASplitAndALostLeader(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards = 1 })
	s := newSite(t, nodes[0], 2)
	s.publish("yes", 10, 0)
	from := boundary()
	want := s.publish("yes", 400, 5)
	s.publish("no", 10, 0)
	to := boundary()
	s.publish("yes", 11, 0)
	req := s.queue("q")
	req.From, req.To = from, to
	id := s.start(req)
	if b := s.await(id, "running: the queue is a quarter full"); b.Read == 0 || b.Queued > 30 {
		t.Fatalf("want a checkpoint, and a queue below the alarm: %+v", b)
	}
	plan, err := s.Grow(t.Context(), 2, view.SplitOptions{AcceptPause: true})
	s.must(plan, err)
	clustertest.WaitOperation(t, s.Node, plan.Operation.ID, "done")
	leader := max(0, slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Control.Leads() }))
	clustertest.Stop(t, nodes[leader])
	s.Node = nodes[(leader+1)%3]

	var mu sync.Mutex
	got := map[string][]string{}
	s.drain("q", func(_ *mqttc.Client, p *mqtt.Publish) {
		mu.Lock()
		defer mu.Unlock()
		if topic, m := string(p.Topic), summary(p.Payload); !slices.Contains(got[topic], m) {
			got[topic] = append(got[topic], m)
		}
	})
	if b := s.await(id, "done"); b.Read != b.Total || b.Queued < 400 || b.Truncated {
		t.Errorf("wrong progress: %+v", b)
	}
	clustertest.WaitFor(t, 30*time.Second, "exactly the range", func() string {
		page, err := s.Shares(t.Context(), view.Query{Limit: 1})
		mu.Lock()
		defer mu.Unlock()
		if err == nil && page.Items[0].Queue == 0 && maps.EqualFunc(got, want, slices.Equal) {
			return ""
		}
		return fmt.Sprint(got, err)
	})
}

func TestWaitsLimitsAndFailures(t *testing.T) { clustertest.Simulate(t, testWaitsLimitsAndFailures) }

func testWaitsLimitsAndFailures(t *testing.T) {
	var diskUsed atomic.Int64
	nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) {
		c.Limits.DiskFree = func() (int64, error) { return 1<<40 - diskUsed.Load(), nil }
		c.Limits.DiskFreeMin = 1 << 30
	})
	s, ctx := newSite(t, nodes[0], 1), t.Context()
	s.publish("yes", 1200, 0) // more than a page
	ids := map[string]string{}
	for _, name := range []string{"cancelled", "deleted", "overtaken", "orphan"} {
		ids[name] = s.start(s.queue(name))
	}
	for reason, req := range map[string]view.BackfillRequest{
		"at most 4":       s.queue("fifth"),
		"already copying": {Share: "orphan", Filter: filter},
		"not found":       {Share: "unknown", Filter: filter},
		"not the name":    {Share: "orphan/t", Filter: "+/yes"},
		"matches none":    {Share: "fifth", Filter: "other/#"},
		"before its end":  {Share: "fifth", Filter: filter, From: boundary(), To: &time.Time{}},
	} {
		if _, err := s.StartBackfill(ctx, "s", req); !strings.Contains(fmt.Sprint(err), reason) {
			t.Errorf("got %v, want %q", err, reason)
		}
	}
	if _, err := s.CancelBackfill(view.WithTenant(ctx, "other.1"), ids["orphan"]); !errors.Is(err, view.ErrNotFound) {
		t.Errorf("another tenant cancels: %v", err)
	}
	for _, id := range ids {
		s.await(id, "running: the queue is a quarter full")
	}
	s.must(s.CancelOperation(ctx, ids["cancelled"]))
	s.must(nil, clustertest.Dial(t, s.Node, "deleted", true, nil).Close())
	s.await(ids["deleted"], "failed: the shared subscription was deleted")
	var received atomic.Int64
	s.drain("cancelled", func(*mqttc.Client, *mqtt.Publish) { received.Add(1) })

	s.expire()
	s.drain("overtaken", nil)
	s.await(ids["overtaken"], "failed: the stream's retention")
	if b := s.await(s.start(view.BackfillRequest{Share: "fifth", Filter: filter, From: new(time.Unix(1, 0))}), "done"); !b.Truncated {
		t.Errorf("the removed range is not reported: %+v", b)
	}
	diskUsed.Store(1<<40 - 1<<29)
	s.await(ids["orphan"], "running: disk space is low")
	s.must(nil, s.DeleteStream(ctx, "s"))
	s.await(ids["orphan"], "failed: the stream was deleted")
	if s.await(ids["cancelled"], "cancelled"); received.Load() > 60 {
		t.Errorf("a cancelled backfill has queued %d messages", received.Load())
	}
}

func TestRetentionDuringTheStartIsReported(t *testing.T) {
	clustertest.Simulate(t, testRetentionDuringTheStartIsReported)
}

func testRetentionDuringTheStartIsReported(t *testing.T) {
	nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) { c.Settings.Shards = 1 })
	s := newSite(t, nodes[0], 1)
	s.publish("yes", 5, 0)
	s.queue("q")
	service := backfill.Service{
		Groups: s.Groups, Control: s.Control, Streams: s.Gateway.Streams(),
		FindQueue: func(context.Context, string, string) (view.Share, uint64, error) {
			return view.Share{}, s.Groups.ServingReplica(1).State.Shares("", 1)[0].Number, nil
		},
	}
	parts, err := service.Streams.Describe(t.Context(), "", "s")
	s.must(parts, err)
	s.expire()
	run := func(from *time.Time) view.Backfill {
		r, err := service.Start(t.Context(), &view.Backfill{Stream: "s", Share: "q", Filter: filter, From: from}, parts)
		s.must(r, err)
		return s.await(r.ID, "done")
	}
	if b := run(nil); b.Skipped != 5 || b.Total != 0 {
		t.Errorf("want 5 skipped messages: %+v", b)
	}
	if b := run(new(time.Unix(1, 0))); !b.Truncated {
		t.Errorf("the removed range is not reported: %+v", b)
	}
}

func TestSilentShardIsReported(t *testing.T) { clustertest.Simulate(t, testSilentShardIsReported) }

func testSilentShardIsReported(t *testing.T) {
	nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) { c.Settings.Shards = 1 })
	s := newSite(t, nodes[0], 1)
	s.publish("yes", 5, 0)
	req := s.queue("q")
	release := clustertest.HoldLane(s.Node, 1)
	id := s.start(req)
	s.await(id, "running: a shard of the queue does not answer")
	release()
	if b := s.await(id, "done"); b.Queued != 5 || b.Waiting != "" {
		t.Errorf("wrong outcome: %+v", b)
	}
}
