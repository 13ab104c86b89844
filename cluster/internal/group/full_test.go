package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestFullInboxAtAGateway_I29: a gateway without a replica refuses what a full inbox has no room for, as the
// others do, and takes it again when there is room.
func TestFullInboxAtAGateway_I29(t *testing.T) { clustertest.Simulate(t, testFullInboxAtAGateway) }

func testFullInboxAtAGateway(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.InboxMaxMessages, c.Settings.InboxOverflow = 3, "refuse" })
	sub := clustertest.Dial(t, store, "sub", false, nil)
	clustertest.Subscribe(t, sub, "i/+", 1)
	if err := sub.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	pub := clustertest.Dial(t, gateway, "pub", true, nil)
	for i := range 3 {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i/x"), Payload: fmt.Append(nil, i), QoS: 1}); code != mqtt.Success {
			t.Fatalf("message %d: %v", i, code)
		}
	}
	clustertest.WaitFor(t, 10*time.Second, "the gateway to refuse", func() string {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i/x"), Payload: []byte("more"), QoS: 1}); code != mqtt.QuotaExceeded {
			return code.String()
		}
		return ""
	})
	if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("j/x"), QoS: 1}); code == mqtt.QuotaExceeded {
		t.Error("another topic is refused, too")
	}
	var in clustertest.Inbox
	clustertest.Dial(t, store, "sub", false, in.OnMessage)
	clustertest.WaitFor(t, 10*time.Second, "the gateway to take messages again", func() string {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i/x"), Payload: []byte("again"), QoS: 1}); code != mqtt.Success {
			return code.String()
		}
		return ""
	})
}

// TestFullInboxRefusesQoS2_I29: the publish of a durable session is refused when it comes, with its PUBREC.
// Its packet identifier is free then, and what has it next is a new message.
func TestFullInboxRefusesQoS2_I29(t *testing.T) { clustertest.Simulate(t, testFullInboxRefusesQoS2) }

func testFullInboxRefusesQoS2(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 3, "refuse"
	n := clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n) }()
	clustertest.WaitReady(t, n)
	sub := clustertest.Dial(t, n, "sub", false, nil)
	clustertest.Subscribe(t, sub, "i", 2)
	if err := sub.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	pub := clustertest.Dial(t, n, "pub", false, nil)
	for i := range 5 {
		clustertest.WaitFor(t, 10*time.Second, "the messages before to be in the inbox", func() string {
			if list, _, err := n.SessionInbox(t.Context(), "sub", 10, false); err != nil || len(list) != min(i, 3) {
				return fmt.Sprint(len(list), err)
			}
			return ""
		})
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i"), Payload: fmt.Append(nil, i), QoS: 2}); (code == mqtt.QuotaExceeded) != (i >= 3) {
			t.Errorf("message %d: %v", i, code)
		}
	}
	var in clustertest.Inbox
	clustertest.Dial(t, n, "sub", false, in.OnMessage)
	in.WaitFor(t, "i=0", "i=1", "i=2")
	clustertest.WaitFor(t, 10*time.Second, "room", func() string {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i"), Payload: []byte("next"), QoS: 2}); code != mqtt.Success {
			return code.String()
		}
		return ""
	})
	in.WaitFor(t, "i=0", "i=1", "i=2", "i=next")
}

// TestFullInboxWhileAReplicaIsInstalled_I29: a gateway that is given a replica refuses what a full inbox has
// no room for as it did before. The new replica is empty, and knows of no inbox that is full.
func TestFullInboxWhileAReplicaIsInstalled_I29(t *testing.T) {
	clustertest.Simulate(t, testFullInboxWhileAReplicaIsInstalled)
}

func testFullInboxWhileAReplicaIsInstalled(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) {
		c.Settings.Shards, c.Settings.InboxMaxMessages, c.Settings.InboxOverflow = 1, 3, "refuse"
	})
	sub := clustertest.Dial(t, store, "sub", false, nil)
	clustertest.Subscribe(t, sub, "i", 2)
	if err := sub.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, 30*time.Second, "the gateway to hear of the session", func() string {
		if c := gateway.Sys.ListCounts(); c.Sessions != 1 {
			return fmt.Sprintf("%+v", c)
		}
		return ""
	})
	release := store.Groups.HoldReplicas(1)
	defer release()
	if err := clustertest.Place(t.Context(), store, 1, "store", "gateway"); err != nil {
		t.Fatal(err)
	}
	gateway.Groups.WaitReplica(t.Context(), 1)
	if c := gateway.Sys.ListCounts(); c.Sessions != 1 {
		t.Errorf("with an empty replica lists have %+v", c)
	}
	pub := clustertest.Dial(t, gateway, "pub", false, nil)
	for i := range 3 {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i"), Payload: fmt.Append(nil, i), QoS: 1}); code != mqtt.Success {
			t.Fatalf("message %d: %v", i, code)
		}
	}
	clustertest.WaitFor(t, 10*time.Second, "the gateway to refuse", func() string {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("i"), Payload: []byte("more"), QoS: 2}); code != mqtt.QuotaExceeded {
			return code.String()
		}
		return ""
	})
}
