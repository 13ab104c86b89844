package control_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func startWithOneShard(t *testing.T) *cluster.Node {
	t.Helper()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n, _ := clustertest.StartCounted(t, cfg)
	return n
}

// longFilter returns a filter of 1,020 bytes, of which 2,048 reach the limit on pending replays.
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
// nothing must not make it too large for a split.
func TestPendingReplaysAreBounded(t *testing.T) {
	n := startWithOneShard(t)
	var c *mqttc.Client
	connect := func() {
		var err error
		if c, err = mqttc.Dial(t.Context(), mqttc.Options{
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
	clustertest.Publish(t, clustertest.Dial(t, n, "pub", true, nil), "t", "fills the window", 1)
	subscribe(0, 2100, 1, 2048)
	adminIsRefused()
	c.Abort()
	awaitOffline(t, n, "big")
	adminIsRefused()
	connect()
	subscribe(2040, 2100, 1, 8) // those that are pending need no more room
	subscribe(3000, 3010, 0, 10)
	c.Abort()

	c = clustertest.Dial(t, n, "big", false, nil) // this one acknowledges
	clustertest.WaitFor(t, time.Minute, "the replays to end", func() string {
		if left := n.Groups.Replica(1).State.Replays(command.SessionKey{ClientID: "big"}); len(left) > 0 {
			return fmt.Sprint(len(left), " are left")
		}
		return ""
	})
	subscribe(2048, 2100, 1, 52)
}

// startWithLargeRecord returns a node whose session "big" has a record above 4 MiB. It subscribes through the
// gateway, which does not bound pending replays.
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

func TestSplitNamesARecordThatIsTooLarge(t *testing.T) {
	n := startWithLargeRecord(t)
	id := splitUntilAborted(t, n, `session "big"`)
	if _, err := n.EndSession(t.Context(), "big"); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, id, "done")
}

func TestBackupNamesARecordThatIsTooLarge(t *testing.T) {
	const want = `session "big"`
	var file bytes.Buffer
	err := startWithLargeRecord(t).Backup(t.Context(), &file, func(view.BackupInfo) error { return nil })
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the backup returns %v, want an error that names %s", err, want)
	}
	// The restore finds the record before it misses the trailer.
	n := startWithOneShard(t)
	_, err = n.Restore(t.Context(), &file, int64(file.Len()))
	if r, ok := errors.AsType[*view.Refusal](err); !ok || !strings.Contains(r.Detail, want) {
		t.Errorf("the restore returns %v, want a refusal that names %s", err, want)
		time.Sleep(9 * time.Second)
	}
}
