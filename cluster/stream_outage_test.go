package cluster_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// nodeWithStream starts a node with two shards and the stream s.
func nodeWithStream(t *testing.T) *cluster.Node {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 2
	n, _ := clustertest.StartCounted(t, cfg)
	succeeds(n.CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "#"}))(t)
	return n
}

func publishUnprepared(t *testing.T, n *cluster.Node, m *command.Message) error {
	outcome := make(chan error, 1)
	n.Gateway.Publish(t.Context(), "", m, func(o session.Outcome) { outcome <- o.Err })
	return <-outcome
}

func TestStreamGetsMessagesThatExpireBeforeTheyAreRouted(t *testing.T) {
	clustertest.Simulate(t, testStreamGetsMessagesThatExpireBeforeTheyAreRouted)
}

func testStreamGetsMessagesThatExpireBeforeTheyAreRouted(t *testing.T) {
	n, ctx := nodeWithStream(t), t.Context()
	home, far, share := n.Gateway.ShardOf("", router.StreamKey("s")), "r", "$share/g/#"
	for n.Gateway.ShardOf("", far) == home {
		far += "r"
	}
	for i := 0; n.Gateway.ShardOf("", share) != home; i++ {
		share = fmt.Sprint("$share/", i, "/#")
	}
	var got clustertest.Inbox
	subscriber := clustertest.Dial(t, n, "subscriber", true, got.OnMessage)
	defer subscriber.Abort()
	clustertest.Subscribe(t, subscriber, "#", 1)
	clustertest.Subscribe(t, subscriber, share, 1)
	succeeds(0, n.Gateway.PrepareDelayed(ctx, ""))(t)
	for _, l := range n.Groups.LedShards() {
		succeeds(0, l.Origins.Pause(ctx, "backup", time.Minute))(t)
	}
	var wg sync.WaitGroup
	for topic, qos := range map[string]byte{far: 1, "twice": 2, "$delayed/1/due": 1, "$delayed/3600/later": 2} {
		c := clustertest.Dial(t, n, topic, false, nil)
		t.Cleanup(func() { c.Abort() })
		p := mqtt.Publish{Topic: []byte(topic), Payload: []byte("expired"), QoS: qos, Retain: true, HasExpiry: true, Expiry: 1}
		wg.Go(func() { clustertest.Send(t, c, p) })
	}
	eventuallyEqual(t, "the expiry", true, func() bool {
		return n.Groups.Replica(1).State.Stats().Dropped.OriginExpired+n.Groups.Replica(2).State.Stats().Dropped.OriginExpired >= 3
	})
	for _, l := range n.Groups.LedShards() {
		l.Origins.Resume("backup")
	}
	wg.Wait()
	if page := succeeds(n.SelectDelayed(ctx, view.DelayedSelector{Filter: "later"}, view.Query{Limit: 9}))(t); len(page.Items) != 1 {
		t.Error("an acknowledged delayed message is lost")
	}
	eventuallyEqual(t, "the stream's size", 3, func() int { return len(readStream(t, n, view.TimeRange{}, "")) })
	clustertest.Publish(t, subscriber, "t", "fresh", 1)
	got.WaitFor(t, "t=fresh", "t=fresh")
}

func TestStreamKeepsConcurrentChanges(t *testing.T) {
	t.Parallel()
	n, ctx := nodeWithStream(t), t.Context()
	for i := range uint32(20) {
		var wg sync.WaitGroup
		size := uint64(i)
		for _, change := range []view.StreamChange{{MaxAgeS: &i}, {MaxBytes: &size}, {DedupWindowS: &i}} {
			wg.Go(func() { _, _ = n.ChangeStream(ctx, "s", change) })
		}
		wg.Wait()
		if s := succeeds(n.StreamOf(ctx, "s"))(t); s.MaxAgeS != i || s.MaxBytes != size || s.DedupWindowS != i {
			t.Fatalf("after changes to %d: %+v", i, s)
		}
	}
}

func TestDelayedMessagesOutliveTheirHome(t *testing.T) {
	clustertest.Simulate(t, testDelayedMessagesOutliveTheirHome)
}

func testDelayedMessagesOutliveTheirHome(t *testing.T) {
	n, ctx := nodeWithStream(t), t.Context()
	succeeds(0, n.Gateway.PrepareDelayed(ctx, ""))(t)
	parts := succeeds(n.Gateway.Streams().Describe(ctx, "", router.DelayedStream))(t)
	op := command.StreamDelete
	for _, p := range parts { // as after a recovery that has lost the home
		succeeds(n.Gateway.ChangeStream(ctx, &command.Stream{Key: p.Key, Op: op, Config: p.Config}))(t)
		op = command.StreamOpen
	}
	stored := int64(0)
	for i := range 8 {
		if publishUnprepared(t, n, &command.Message{Topic: fmt.Append(nil, "$delayed/3600/", i), QoS: 1}) == nil {
			stored++
		}
	}
	succeeds(0, n.Gateway.PrepareDelayed(ctx, ""))(t)
	if left := succeeds(n.SelectDelayed(ctx, view.DelayedSelector{}, view.Query{}))(t).Count; left != stored || stored == 0 {
		t.Errorf("%d of %d messages are left", left, stored)
	}
}

func TestDelayedMessageIsFoundByTheTimeOfItsRelease(t *testing.T) {
	clustertest.Simulate(t, testDelayedMessageIsFoundByTheTimeOfItsRelease)
}

func testDelayedMessageIsFoundByTheTimeOfItsRelease(t *testing.T) {
	n, began := nodeWithStream(t), time.Now().Add(-time.Minute)
	succeeds(0, n.Gateway.PrepareDelayed(t.Context(), ""))(t)
	beforeOutage := began.Add(-time.Hour).UnixMilli()
	succeeds(0, publishUnprepared(t, n, &command.Message{Topic: []byte("$delayed/0/t"), QoS: 1, PublishedAt: beforeOutage}))(t)
	eventuallyEqual(t, "the stream's size", 1, func() int { return len(readStream(t, n, view.TimeRange{}, "")) })
	if len(readStream(t, n, view.TimeRange{From: began}, "")) != 1 {
		t.Error("a replay of the last minute misses the message")
	}
}

func TestDelayedMessagesOfATopicKeepTheirOrderWhenAShardIsLate(t *testing.T) {
	clustertest.Simulate(t, testDelayedMessagesOfATopicKeepTheirOrderWhenAShardIsLate)
}

func testDelayedMessagesOfATopicKeepTheirOrderWhenAShardIsLate(t *testing.T) {
	n, ctx := nodeWithStream(t), t.Context()
	succeeds(0, n.Gateway.PrepareDelayed(ctx, ""))(t)
	late := n.Groups.Leading(1).Origins
	succeeds(0, late.Pause(ctx, "late", time.Minute))(t)
	const topics = 16
	for i := range 2 * topics {
		m := command.Message{Topic: fmt.Append(nil, "$delayed/", i%2, "/", i/2), Payload: make([]byte, i%2), QoS: 1}
		succeeds(0, publishUnprepared(t, n, &m))(t)
	}
	eventuallyEqual(t, "the waiting messages", 0, func() int64 { return succeeds(n.SelectDelayed(ctx, view.DelayedSelector{}, view.Query{}))(t).Count })
	late.Resume("late")
	eventuallyEqual(t, "the stream's size", 2*topics, func() int { return len(readStream(t, n, view.TimeRange{}, "")) })
	for i := range topics {
		bySize := func(a, b view.StreamMessage) int { return len(a.PayloadBase64) - len(b.PayloadBase64) }
		if !slices.IsSortedFunc(readStream(t, n, view.TimeRange{}, fmt.Sprint(i)), bySize) {
			t.Errorf("on topic %d, the longer delay ended first", i)
		}
	}
}

func TestStreamCountsInTheSizeOfASplit(t *testing.T) {
	clustertest.Simulate(t, testStreamCountsInTheSizeOfASplit)
}

func testStreamCountsInTheSizeOfASplit(t *testing.T) {
	n, planned := nodeWithStream(t), int64(0)
	succeeds(0, publishUnprepared(t, n, &command.Message{Topic: []byte("t"), Payload: make([]byte, 100_000), QoS: 1}))(t)
	for _, step := range succeeds(n.Grow(t.Context(), 4, view.SplitOptions{DryRun: true}))(t).Steps {
		planned += step.Bytes
	}
	if planned < 100_000 {
		t.Errorf("the splits need disk space for %d bytes", planned)
	}
}

func TestStreamCursorLeavesANodeThatCannotCommit(t *testing.T) {
	clustertest.Simulate(t, testStreamCursorLeavesANodeThatCannotCommit)
}

func testStreamCursorLeavesANodeThatCannotCommit(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	succeeds(store.CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "#"}))(t)
	var before, after clustertest.Inbox
	c := clustertest.Dial(t, gateway, "c", false, before.OnMessage)
	clustertest.Subscribe(t, c, "$stream/s", 0)
	defer clustertest.HoldLane(gateway, gateway.Gateway.ShardOf("", "c"))()
	succeeds(0, publishUnprepared(t, store, &command.Message{Topic: []byte("read"), QoS: 1}))(t)
	before.WaitFor(t, "read=")
	c.Abort()
	defer clustertest.Dial(t, store, "c", false, after.OnMessage).Abort()
	succeeds(0, publishUnprepared(t, store, &command.Message{Topic: []byte("new"), QoS: 1}))(t)
	after.WaitFor(t, "new=")
}

func TestDelayedLimitAppliesOnANodeWithoutReplicas(t *testing.T) {
	clustertest.Simulate(t, testDelayedLimitAppliesOnANodeWithoutReplicas)
}

func testDelayedLimitAppliesOnANodeWithoutReplicas(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	succeeds(store.ChangeSettings(t.Context(), map[string]string{"delayed.max_messages": "1"}, false))(t)
	publish := func(delay int) error {
		_, err := gateway.BeginPublish(t.Context(), &view.Message{Topic: fmt.Sprint("$delayed/", delay, "/t"), QoS: 1})()
		return err
	}
	eventuallyEqual(t, "the refusal", true, func() bool { return publish(3600) != nil })
	for i := range 8 {
		wantRefusal(t, publish(3600+i), "refused")
	}
}
