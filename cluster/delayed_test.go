package cluster_test

import (
	"fmt"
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

func TestDelayedMessagesArePublishedOrCancelled(t *testing.T) {
	clustertest.Simulate(t, testDelayedMessagesArePublishedOrCancelled)
}

func testDelayedMessagesArePublishedOrCancelled(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Session.MaxPacketSize = 2 << 20 })
	ctx := t.Context()
	succeeds(store.CreateStream(ctx, view.NewStream{Name: "s", Filter: "#"}))(t)
	c := clustertest.Dial(t, gateway, "c", false, nil)
	defer c.Abort()
	for i := range 6 {
		for _, delay := range []int{1, 3600} {
			topic := fmt.Appendf(nil, "$delayed/%d/in%[1]d/%d", delay, i)
			if code := clustertest.Send(t, c, mqtt.Publish{Topic: topic, Payload: make([]byte, 1+i/3*600<<10), QoS: byte(i % 3), Retain: true}); code != 0 {
				t.Errorf("%s: %v", topic, code)
			}
		}
	}
	eventuallyEqual(t, "the published messages", 6, func() int { return len(readStream(t, store, view.TimeRange{}, "")) })
	for filter, want := range map[string]int{"in1/#": 6, "in3600/#": 0, "$delayed/#": 0} {
		if got := succeeds(store.RetainedList(ctx, view.Query{Filter: filter, Limit: 20}))(t).Items; len(got) != want {
			t.Errorf("retained below %s: %+v", filter, got)
		}
	}
	waiting := succeeds(gateway.SelectDelayed(ctx, view.DelayedSelector{Filter: "in3600/+"}, view.Query{Limit: 20}))(t).Items
	for _, m := range waiting {
		if time.Until(m.DueAt).Round(10*time.Minute) != time.Hour || !m.Retain {
			t.Errorf("%s is due at %v, retain %v", m.Topic, m.DueAt, m.Retain)
		}
		wantRefusal(t, store.CancelDelayed(ctx, m.ID[:len(m.ID)-1]+"1"), "no delayed message") // of another tenant
		succeeds(0, gateway.CancelDelayed(ctx, m.ID))(t)
		wantRefusal(t, store.CancelDelayed(ctx, m.ID), "no delayed message")
	}
	wantRefusal(t, store.CancelDelayed(ctx, "9-0-1-00000000"), "not the ID")
	if left := succeeds(store.SelectDelayed(ctx, view.DelayedSelector{}, view.Query{Limit: 20}))(t); len(waiting) != 6 || left.Count != 0 {
		t.Errorf("%d were waiting, and %d are left", len(waiting), left.Count)
	}
}

func TestDelayedPublishFailsWithoutItsQueue(t *testing.T) {
	clustertest.Simulate(t, testDelayedPublishFailsWithoutItsQueue)
}

func testDelayedPublishFailsWithoutItsQueue(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n, _ := clustertest.StartCounted(t, cfg)
	ctx, outcome := t.Context(), make(chan session.Outcome, 1)
	publish := func() {
		n.Gateway.Publish(ctx, "", &command.Message{Topic: []byte("$delayed/60/t"), QoS: 1}, func(o session.Outcome) { outcome <- o })
	}
	publish()
	wantRefusal(t, (<-outcome).Err, "not ready")

	// The queue disappears after the gateway has matched the message.
	succeeds(n.Gateway.CreateStream(ctx, "", router.DelayedStream, command.StreamConfig{Filter: router.DelayedFilter, Partitions: 1}))(t)
	succeeds(0, n.Gateway.PrepareDelayed(ctx, ""))(t)
	home := succeeds(n.Gateway.Streams().Home(ctx, "", router.DelayedStream))(t)
	n.Groups.Lane(1).Push(func(dst []byte) []byte {
		return command.AppendStream(dst, &command.Stream{Key: home.Key, Op: command.StreamDelete, Config: home.Config})
	}, nil)
	publish()
	wantRefusal(t, (<-outcome).Err, "not ready")

	eventuallyEqual(t, "the error of a later publish", nil, func() error {
		_, err := n.BeginPublish(ctx, &view.Message{Topic: "$delayed/60/t", QoS: 1})()
		return err
	})
}
