package control_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func startWithOneShard(t *testing.T) *cluster.Node {
	t.Helper()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Settings.MaxSubscriptions = 1, 20_000
	n, _ := clustertest.StartCounted(t, cfg)
	return n
}

// longFilter returns a filter of 1,020 bytes, of which 10,240 reach the limit on pending replays.
func longFilter(i int) string { return fmt.Sprintf("%01020d", i) }

// awaitOffline waits until a session of shard 1 has no connection.
func awaitOffline(t *testing.T, n *cluster.Node, id string) (ref command.SessionRef) {
	t.Helper()
	ref.ClientID = id
	clustertest.WaitFor(t, 10*time.Second, "the client to be offline", func() string {
		info, _ := n.Groups.Replica(1).State.Session(ref.SessionKey)
		if ref.Epoch = info.Epoch; info.Connected {
			return "it is connected"
		}
		return ""
	})
	return ref
}

// A session's record lists the filters whose retained messages it has yet to get. A client that acknowledges
// nothing must not make it grow without bound.
func TestPendingReplaysAreBounded(t *testing.T) {
	clustertest.Simulate(t, testPendingReplaysAreBounded)
}

func testPendingReplaysAreBounded(t *testing.T) {
	n := startWithOneShard(t)
	var c *mqttc.Client
	connect := func() {
		var err error
		if c, err = clustertest.Connect(t.Context(), t, mqttc.Options{
			URL: "mqtt://" + n.Addrs().MQTT, ClientID: "big", SessionExpiry: 3600, ManualAck: true, ReceiveMaximum: 1,
		}); err != nil {
			t.Fatal(err)
		}
	}
	subscribe := func(from, to int, qos byte, want int) {
		t.Helper()
		var filters []mqtt.SubscribeFilter
		for i := from; i < to; i++ {
			filters = append(filters, mqtt.SubscribeFilter{Filter: longFilter(i), QoS: qos})
		}
		codes, err := c.Subscribe(t.Context(), filters...)
		granted := 0
		for _, code := range codes {
			if code != mqtt.QuotaExceeded {
				granted++
			}
		}
		if len(codes) != len(filters) || granted != want {
			t.Errorf("filters %d to %d: %d are granted (%v), want %d", from, to, granted, err, want)
		}
	}
	adminIsRefused := func() {
		t.Helper()
		_, err := n.AddSubscription(t.Context(), "big", view.NewSubscription{Filter: "more", QoS: 1}, "test")
		if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != view.CodeLimitExceeded {
			t.Errorf("the admin API returns %v, want %s", err, view.CodeLimitExceeded)
		}
	}
	connect()
	if _, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "t", QoS: 1, RetainHandling: 2}); err != nil {
		t.Fatal(err)
	}
	pub := clustertest.Dial(t, n, "pub", true, nil)
	for i := range 10_300 { // a filter without a match has no replay
		if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: []byte(longFilter(i)), Payload: []byte("x"), QoS: 1, Retain: true}, 0); err != nil {
			t.Fatal(err)
		}
	}
	clustertest.Publish(t, pub, "t", "fills the window", 1)
	for from := 0; from < 10_000; from += 2500 {
		subscribe(from, from+2500, 1, 2500)
	}
	subscribe(10_000, 10_300, 1, 240)
	adminIsRefused()
	c.Abort()
	awaitOffline(t, n, "big")
	adminIsRefused()
	connect()
	subscribe(10_232, 10_300, 1, 8) // those that are pending need no more room
	subscribe(11_000, 11_010, 0, 10)
	c.Abort()

	c = clustertest.Dial(t, n, "big", false, nil) // this one acknowledges
	clustertest.WaitFor(t, time.Minute, "the replays to end", func() string {
		if left := n.Groups.Replica(1).State.Replays(command.SessionKey{ClientID: "big"}); len(left) > 0 {
			return fmt.Sprint(len(left), " are left")
		}
		return ""
	})
	subscribe(10_240, 10_300, 1, 60)
}

// startWithLargeRecord returns a node whose session "big" has a record above 4 MiB.
func startWithLargeRecord(t *testing.T) *cluster.Node {
	t.Helper()
	n := startWithOneShard(t)
	clustertest.Dial(t, n, "big", false, nil).Abort()
	ref := awaitOffline(t, n, "big")
	for i := range 20 {
		subs := make([]command.Subscription, 250)
		for k := range subs {
			subs[k] = command.Subscription{Filter: longFilter(i*len(subs) + k), QoS: 1}
		}
		if _, err := n.Gateway.Subscribe(t.Context(), ref, subs); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func TestALargeRecordIsRestoredAndSplit(t *testing.T) {
	clustertest.Simulate(t, testALargeRecordIsRestoredAndSplit)
}

func testALargeRecordIsRestoredAndSplit(t *testing.T) {
	var file bytes.Buffer
	if err := startWithLargeRecord(t).Backup(t.Context(), &file, func(view.BackupInfo) error { return nil }); err != nil {
		t.Fatal(err)
	}
	n := startWithOneShard(t)
	op, err := n.Restore(t.Context(), &file, int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, op.ID, "done")
	plan, err := n.SplitShard(t.Context(), 1, view.SplitOptions{})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, plan.Operation.ID, "done")
	pending := 0
	for _, r := range n.Groups.Replicas() {
		pending += len(r.State.Replays(command.SessionKey{ClientID: "big"}))
	}
	if pending != 5000 {
		t.Errorf("the session has %d pending replays, want 5000", pending)
	}
}
