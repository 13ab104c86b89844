package gateway_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestRepeatedSubscribeNeedsNoCommit(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
		defer clustertest.Stop(t, n)
		clustertest.WaitReady(t, n)
		var in clustertest.Inbox
		c, key := clustertest.Dial(t, n, "c", false, in.OnMessage), command.SessionKey{ClientID: "c"}
		replica := n.Groups.Replica(n.Groups.SessionShard(key))
		subscribe := func(qos byte) {
			clustertest.Subscribe(t, c, "cmd/#", qos)
			clustertest.WaitFor(t, time.Minute, "the end of the replay", func() string { return strings.Join(replica.State.Replays(key), " ") })
		}
		subscribe(2)
		release := clustertest.HoldLane(n, replica.ID)
		subscribe(2)
		release()

		subscribe(1)
		subs := []command.Subscription{{Filter: "cmd/#", QoS: 1}}
		epoch, same := replica.State.Subscribed(key, subs)
		if !same {
			t.Error("a new QoS was not stored")
		}
		_, err := n.Gateway.Subscribe(t.Context(), command.SessionRef{SessionKey: key, Epoch: epoch + 1}, subs)
		if !errors.Is(err, session.ErrStale) {
			t.Errorf("a connection that does not own the session got %v", err)
		}

		clustertest.Send(t, c, mqtt.Publish{Topic: []byte("cmd/1"), Payload: []byte("on"), QoS: 1, Retain: true})
		in.WaitFor(t, "cmd/1=on")
		subscribe(1)
		in.WaitFor(t, "cmd/1=on", "cmd/1=on") // v5:MQTT-3.8.4-4
	})
}

// The shard must not keep the replays of a client that leaves at once, if nothing matches them.
func TestEmptyReplaysEndBeforeTheDisconnect(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
		time.Sleep(10 * time.Second) // the feature level rises
		pub := clustertest.Dial(t, store, "pub", true, nil)
		clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a/1"), Payload: []byte("on"), QoS: 1, Retain: true})
		for _, n := range []*cluster.Node{store, gateway} {
			_, got, err := n.Gateway.Probe(t.Context(), "", []string{"$SYS/broker/uptime", "a/2", "a/+", "b/#", "a/1"})
			if want := []bool{true, false, true, false, true}; err != nil || !slices.Equal(got, want) {
				t.Errorf("%s probes %v, want %v: %v", n.ID(), got, want, err)
			}
			key := command.SessionKey{ClientID: n.ID()}
			c := clustertest.Dial(t, n, key.ClientID, false, nil)
			clustertest.Subscribe(t, c, "b/#", 1)
			c.Abort()
			state := store.Groups.Replica(store.Groups.SessionShard(key)).State
			clustertest.WaitFor(t, time.Minute, "the end of the replay", func() string { return strings.Join(state.Replays(key), " ") })
		}
	})
}
