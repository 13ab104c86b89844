package admin_test

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestInboxSaysWhatWasSent: also to a client that has never acknowledged anything, which is the one that is
// asked for.
func TestInboxSaysWhatWasSent(t *testing.T) { clustertest.Simulate(t, testInboxSaysWhatWasSent) }

func testInboxSaysWhatWasSent(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	deaf, err := clustertest.Connect(ctx, t, mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "deaf", SessionExpiry: 3600, ReceiveMaximum: 2, ManualAck: true})
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Abort()
	clustertest.Subscribe(t, deaf, "a", 1)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	for range 3 {
		clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), QoS: 1})
	}
	clustertest.WaitFor(t, 5*time.Second, "two messages to be sent", func() string {
		list, _, err := n.SessionInbox(ctx, "deaf", 10, false)
		if err != nil || len(list) != 3 || list[0].State != "sent" || list[1].State != "sent" || list[2].State != "queued" {
			return fmt.Sprintf("%+v, %v", list, err)
		}
		return ""
	})
}

func TestAListOutlastsAHandOver(t *testing.T) {
	t.Parallel()
	nodes, _ := clustertest.Form(t, 3, func(*cluster.Config) {})
	list := func() error {
		_, err := nodes[0].Sessions(t.Context(), view.Query{Limit: 1})
		return err
	}
	clustertest.WaitPlaced(t, nodes[0], 3)
	moved := 0
	clustertest.WaitFor(t, time.Minute, "six hand-overs", func() string {
		done := make(chan error, 1)
		go func() { done <- nodes[0].TransferLeader(t.Context(), 1, "") }()
		var err error
		for err == nil && len(done) == 0 {
			err = list()
		}
		if failed := <-done; failed != nil {
			return failed.Error() // an election, which a list need not outlast
		}
		if err = cmp.Or(err, list()); err != nil {
			t.Fatal(err)
		}
		if moved++; moved < 6 {
			return fmt.Sprint(moved, " so far")
		}
		return ""
	})
}
