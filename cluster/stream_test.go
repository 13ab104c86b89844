package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// succeeds returns a function that returns v, or fails the test with err.
func succeeds[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

// readStream reads the stream s in small pages.
func readStream(t *testing.T, n *cluster.Node, r view.TimeRange, filter string) (all []view.StreamMessage) {
	t.Helper()
	for q := (view.Query{Limit: 3, Filter: filter}); ; {
		page := succeeds(n.StreamMessages(t.Context(), "s", r, q))(t)
		if all, q.After = append(all, page.Items...), page.Next; q.After == "" {
			return all
		}
	}
}

func eventuallyEqual[T comparable](t *testing.T, what string, want T, get func() T) {
	t.Helper()
	clustertest.WaitFor(t, 20*time.Second, fmt.Sprint(what, " to be ", want), func() string {
		if got := get(); got != want {
			return fmt.Sprint("got ", got)
		}
		return ""
	})
}

func TestStreamStoresEveryKindOfPublishOnce(t *testing.T) {
	clustertest.Simulate(t, testStreamStoresEveryKindOfPublishOnce)
}

func testStreamStoresEveryKindOfPublishOnce(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Session.MaxPacketSize = 2 << 20 })
	ctx, began, levels := t.Context(), time.Now().Add(-time.Minute), uint32(1)
	eventuallyEqual(t, "the error for route keys", nil, func() error {
		_, err := store.Access.ChangeTenant(ctx, "default", view.TenantChange{RouteKeyLevels: &levels})
		return err
	})
	succeeds(gateway.CreateStream(ctx, view.NewStream{Name: "s", Filter: "t/#", Partitions: 4}))(t)
	var want []string
	for i := range 12 {
		qos, retain, topic := byte(i%3), i%2 == 0, fmt.Sprint("t/", i)
		c := succeeds(clustertest.Connect(ctx, t, mqttc.Options{
			URL: gateway.Addrs().MQTT, ClientID: topic, SessionExpiry: uint32(i / 6 * 60),
			Will: &mqtt.Will{Topic: topic + "/will", Payload: []byte("w"), QoS: qos, Retain: retain},
		}))(t)
		for _, size := range []int{1, 600 << 10} {
			if code := clustertest.Send(t, c, mqtt.Publish{Topic: []byte(topic), Payload: make([]byte, size), QoS: qos, Retain: retain}); code != 0 {
				t.Errorf("%s: %v", topic, code)
			}
			want = append(want, fmt.Sprint(topic, " ", (size+2)/3*4))
		}
		clustertest.Publish(t, c, "other", "", 1) // so that the abort discards nothing
		c.Abort()
		want = append(want, topic+"/will 4")
	}
	eventuallyEqual(t, "the stream's size", len(want), func() int { return int(succeeds(store.StreamOf(ctx, "s"))(t).Messages) })
	var got []string
	ids := map[string]bool{}
	for _, m := range readStream(t, gateway, view.TimeRange{From: began}, "") {
		got, ids[m.MessageID] = append(got, fmt.Sprint(m.Topic, " ", len(m.PayloadBase64))), true
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) || len(ids) != len(want) {
		t.Errorf("got %q with %d IDs, want %q", got, len(ids), want)
	}
	if e := succeeds(gateway.ExplainTopic(ctx, "t/1"))(t); len(e.Shares) > 0 || !strings.Contains(fmt.Sprint(e.Shards), "stream s") {
		t.Errorf("explained as %+v", e)
	}
}

func TestStreamReadersAreWoken(t *testing.T) { clustertest.Simulate(t, testStreamReadersAreWoken) }

func testStreamReadersAreWoken(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
	cfg := clustertest.MemberConfig(t, "gateway", nodes...)
	cfg.Roles = []string{cluster.RoleGateway}
	gateway, _ := clustertest.StartCounted(t, cfg)
	ctx, n := t.Context(), nodes[0]
	succeeds(n.CreateStream(ctx, view.NewStream{Name: "s", Filter: "#", Partitions: 2}))(t)
	var read, ended atomic.Int64
	for _, at := range []*cluster.Node{nodes[2], gateway} {
		cursor := succeeds(at.Gateway.OpenStream(ctx, "", "s", session.StreamLatest))(t)
		for i, from := range cursor.Positions {
			q := session.StreamQuery{Name: "s", ID: cursor.ID, Partition: i, Partitions: 2, From: from, MaxMsgs: 2, MaxBytes: 1000}
			go followPartition(ctx, at, q, &read, &ended)
		}
	}
	stalled, resume := context.WithCancel(ctx)
	defer resume()
	for round, disturb := range []func(){
		func() {},
		func() {
			to := map[bool]string{true: "n2", false: "n1"}[n.Groups.LeaderOf(1) == "n1"]
			eventuallyEqual(t, "the error of the transfer", nil, func() error { return n.Groups.Transfer(ctx, 1, to) })
		},
		func() { // n3 stops applying entries, because its replica calls a wake function that blocks
			succeeds(n.CreateStream(ctx, view.NewStream{Name: "stall", Filter: "$stall"}))(t)
			q := session.StreamQuery{Name: "stall", Partitions: 1, MaxMsgs: 1, MaxBytes: 1}
			succeeds(nodes[2].Gateway.ReadStream(ctx, q, func() { <-stalled.Done() }))(t)
			succeeds(n.BeginPublish(ctx, &view.Message{Topic: "$stall", QoS: 1})())(t)
		},
		func() {
			resume()
			clustertest.WaitOperation(t, n, succeeds(n.Grow(ctx, 2, view.SplitOptions{AcceptPause: true}))(t).Operation.ID, "done")
		},
	} {
		disturb()
		for i := range 10 {
			succeeds(n.BeginPublish(ctx, &view.Message{Topic: fmt.Sprint(i), QoS: 1})())(t)
		}
		eventuallyEqual(t, "the messages read", int64(round+1)*20, read.Load)
	}
	succeeds(0, n.DeleteStream(ctx, "s"))(t)
	succeeds(n.CreateStream(ctx, view.NewStream{Name: "s", Filter: "#", Partitions: 2}))(t)
	eventuallyEqual(t, "the readers of the deleted stream that were told", 4, ended.Load)
}

// followPartition reads again only when session.Streams says that it should.
func followPartition(ctx context.Context, n *cluster.Node, q session.StreamQuery, read, ended *atomic.Int64) {
	for ctx.Err() == nil {
		woken, wake := context.WithCancel(ctx)
		page, err := n.Gateway.ReadStream(ctx, q, wake)
		if err == nil {
			read.Add(int64(len(page.Messages)))
			if q.From = page.Next; !page.More {
				<-woken.Done()
			}
		}
		if wake(); errors.Is(err, session.ErrNoStream) {
			ended.Add(1)
			return
		}
	}
}

func TestStreamAdministration(t *testing.T) { clustertest.Simulate(t, testStreamAdministration) }

func testStreamAdministration(t *testing.T) {
	n, reg := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	ctx, s := t.Context(), view.NewStream{Name: "s", Filter: "t/#", Partitions: 3, MaxAgeS: 60}
	succeeds(n.CreateStream(ctx, s))(t)
	succeeds(n.CreateStream(ctx, s))(t)
	for text, in := range map[string]view.NewStream{
		"already exists": {Name: "s", Filter: "u"}, "stream name": {Name: "$delayed", Filter: "u"}, "1 to 64": {Name: "x", Filter: "u", Partitions: 65},
		"with $share": {Name: "x", Filter: "$share/a/b"}, "with $stream": {Name: "x", Filter: "$stream/s"},
		"$SYS/clients/": {Name: "x", Filter: "$SYS/#"}, "a/#/b": {Name: "x", Filter: "a/#/b"},
	} {
		_, err := n.CreateStream(ctx, in)
		wantRefusal(t, err, text)
	}
	for i := range 20 {
		succeeds(n.BeginPublish(ctx, &view.Message{Topic: fmt.Sprint("t/", i%5), QoS: 1})())(t)
		now := n.Now()
		eventuallyEqual(t, "a new millisecond", true, func() bool { return n.Now() > now })
	}
	all := readStream(t, n, view.TimeRange{}, "")
	part := readStream(t, n, view.TimeRange{From: *all[6].PublishedAt, To: *all[16].PublishedAt}, "t/1")
	if len(all) != 20 || len(part) != 2 || part[0].MessageID != all[6].MessageID || part[1].MessageID != all[11].MessageID {
		t.Errorf("the range has %+v of %d messages", part, len(all))
	}
	eventuallyEqual(t, "the journal's detail", recording.Streamed, func() string {
		if h := succeeds(n.Timeline.MessageHistory(ctx, view.HistoryFilter{Topic: "t/0"}))(t); len(h.Messages) > 0 {
			return h.Messages[0].Publish.Detail
		}
		return ""
	})
	first, tiny := succeeds(n.StreamMessages(ctx, "s", view.TimeRange{}, view.Query{Limit: 1}))(t), uint64(1)
	if got := succeeds(n.ChangeStream(ctx, "s", view.StreamChange{MaxBytes: &tiny}))(t); got.MaxAgeS != 60 || got.MaxBytes != 1 {
		t.Errorf("changed to %+v", got)
	}
	eventuallyEqual(t, "the trim", true, func() bool { return succeeds(n.StreamOf(ctx, "s"))(t).Messages <= 3 })
	seen := uint64(1)
	for _, m := range succeeds(n.StreamMessages(ctx, "s", view.TimeRange{}, view.Query{Limit: 9, After: first.Next}))(t).Items {
		seen += 1 + m.Gap
	}
	appended := 0.0
	for _, family := range succeeds(reg.Gather())(t) {
		for _, m := range family.GetMetric() {
			if family.GetName() == "flotilla_stream_appended_total" {
				appended += m.GetCounter().GetValue()
			}
		}
	}
	if seen != 20 || appended != 20 {
		t.Errorf("messages and gaps add up to %d, and the metric to %v", seen, appended)
	}
	for i := range 99 {
		succeeds(n.CreateStream(ctx, view.NewStream{Name: fmt.Sprint(i), Filter: "u", Partitions: 2}))(t)
	}
	_, err := n.CreateStream(ctx, view.NewStream{Name: "x", Filter: "u"})
	wantRefusal(t, err, "at most 100")
	_, err = n.StreamMessages(ctx, "1", view.TimeRange{}, view.Query{Limit: 1, After: first.Next})
	wantRefusal(t, err, "cursor")
	if page := succeeds(n.StreamList(ctx, view.Query{Limit: 2, After: "96"}))(t); page.Count != 100 || page.Next != "98" {
		t.Errorf("listed %+v", page)
	}
}

func TestStreamsObeyDiskAndQuota(t *testing.T) { clustertest.Simulate(t, testStreamsObeyDiskAndQuota) }

func testStreamsObeyDiskAndQuota(t *testing.T) {
	var used atomic.Int64
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1 // the command that retains a message could also append it
	cfg.Limits.DiskFreeMin = 1 << 30
	cfg.Limits.DiskFree = func() (int64, error) { return 1<<40 - used.Load(), nil }
	n, reg := clustertest.StartCounted(t, cfg)
	quota := view.TenantChange{Limits: map[string]uint64{"quota.inbox_bytes": 100}}
	acme := view.WithTenant(t.Context(), succeeds(n.Access.AddTenant(t.Context(), view.NewTenant{Name: "acme", TenantChange: quota}))(t).Tenant.ID)
	check := func(ctx context.Context, reason string) {
		publish := func(topic string, qos byte, retain bool) error {
			_, err := n.BeginPublish(ctx, &view.Message{Topic: topic, Payload: "x", QoS: qos, Retain: retain})()
			return err
		}
		if page := succeeds(n.StreamList(ctx, view.Query{}))(t); page.Count != 0 {
			t.Errorf("listed the streams of another tenant: %+v", page)
		}
		succeeds(n.CreateStream(ctx, view.NewStream{Name: "s", Filter: "t"}))(t)
		eventuallyEqual(t, "the refusal", true, func() bool { return publish("t", 1, false) != nil })
		before := succeeds(n.StreamOf(ctx, "s"))(t).Messages
		succeeds(0, publish("t", 0, false))(t)
		if got := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", reason); got != 1 {
			t.Errorf("%v drops for %s", got, reason)
		}
		succeeds(0, publish("t", 0, true))(t)
		wantRefusal(t, publish("$delayed/1/u", 0, false), "refused")
		wantRefusal(t, publish("$delayed/1/u", 1, false), "refused")
		if after := succeeds(n.ChangeStream(ctx, "s", view.StreamChange{}))(t).Messages; after != before {
			t.Errorf("%s: %d messages became %d", reason, before, after)
		}
	}
	check(acme, "inbox_full")
	used.Store(1<<40 - cfg.Limits.DiskFreeMin + 1)
	check(t.Context(), "disk_low")
}
