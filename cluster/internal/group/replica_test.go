package group_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestWokenWhileAReplicaIsInstalled_I27: the shard's leader tells a node that is being given a replica what
// comes for its clients. Without that each message would wait for the node's own look, once a second.
func TestWokenWhileAReplicaIsInstalled_I27(t *testing.T) {
	clustertest.Simulate(t, testWokenWhileAReplicaIsInstalled)
}

func testWokenWhileAReplicaIsInstalled(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	var in clustertest.Inbox
	sub := clustertest.Dial(t, gateway, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "x", 1)
	release := store.Groups.HoldReplicas(1)
	defer release()
	if err := clustertest.Place(t.Context(), store, 1, "store", "gateway"); err != nil {
		t.Fatal(err)
	}
	gateway.Groups.WaitReplica(t.Context(), 1)
	pub := clustertest.Dial(t, store, "pub", true, nil)
	began := time.Now()
	var want []string
	for i := range 20 {
		clustertest.Publish(t, pub, "x", fmt.Sprint(i), 1)
		want = append(want, fmt.Sprint("x=", i))
		in.WaitFor(t, want...)
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("20 messages, one after the other, took %v", took)
	}
}

// TestServedWhileAReplicaIsInstalled_I27: a node that is given a replica of a shard serves the sessions of
// that shard as before, by asking its leader, until the replica has what the others have. That may take
// minutes.
func TestServedWhileAReplicaIsInstalled_I27(t *testing.T) {
	clustertest.Simulate(t, testServedWhileAReplicaIsInstalled)
}

func testServedWhileAReplicaIsInstalled(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	var in clustertest.Inbox
	sub := clustertest.Dial(t, gateway, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "x", 1)
	taken := clustertest.Dial(t, gateway, "taken", true, nil)
	pub := clustertest.Dial(t, store, "pub", true, nil)
	release := store.Groups.HoldReplicas(1)
	if err := clustertest.Place(t.Context(), store, 1, "store", "gateway"); err != nil {
		t.Fatal(err)
	}
	gateway.Groups.WaitReplica(t.Context(), 1)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("x"), Payload: []byte("meanwhile"), QoS: 1})
	in.WaitFor(t, "x=meanwhile")
	clustertest.Send(t, sub, mqtt.Publish{Topic: []byte("x"), Payload: []byte("back"), QoS: 1})
	in.WaitFor(t, "x=meanwhile", "x=back")
	clustertest.Dial(t, store, "taken", true, nil)
	select {
	case <-taken.Done():
	case <-time.After(10 * time.Second):
		t.Error("a connection that was taken over goes on (I9)")
	}
	release()
	clustertest.WaitPlaced(t, store, 2)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("x"), Payload: []byte("after"), QoS: 1})
	in.WaitFor(t, "x=meanwhile", "x=back", "x=after")
}
