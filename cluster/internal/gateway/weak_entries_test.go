package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// stalledBackend is a persistent subscriber whose queue stands still, because it has not acknowledged its first job.
type stalledBackend struct {
	clustertest.Inbox
	t      *testing.T
	store  *cluster.Node
	client *mqttc.Client
	shard  uint32
	first  chan mqtt.Publish
}

// heldLimit is the number of messages that wait in memory for the subscriber.
const heldLimit = 2000

// stallBackend connects the subscriber to a node with or without a replica of its queue.
func stallBackend(t *testing.T, replica bool) (*stalledBackend, *cluster.Node) {
	store, home := clustertest.WithGateway(t, func(c *cluster.Config) { c.Session.QueueMessages = heldLimit })
	if replica {
		home = store
	}
	b := &stalledBackend{t: t, store: store, first: make(chan mqtt.Publish, 1)}
	b.shard = store.Groups.SessionShard(command.SessionKey{ClientID: "backend"})
	b.connect(home)
	clustertest.Subscribe(t, b.client, "#", 1)
	b.send(job("1"), job("2"))
	return b, home
}

func (b *stalledBackend) connect(home *cluster.Node) {
	t := b.t
	var err error
	b.client, err = clustertest.Connect(t.Context(), t, mqttc.Options{
		URL: "mqtt://" + home.Addrs().MQTT, ClientID: "backend", SessionExpiry: 3600, ReceiveMaximum: 1, ManualAck: true,
		OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
			if b.OnMessage(c, p); string(p.Payload) == "1" {
				b.first <- *p
			} else if p.QoS > 0 {
				_ = c.Ack(1, p.PacketID, 0)
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.client.Abort)
}

func job(n string) mqtt.Publish {
	return mqtt.Publish{Topic: []byte("job"), Payload: []byte(n), QoS: 1}
}

func value(topic, payload string, retain bool) mqtt.Publish {
	return mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), Retain: retain}
}

// send publishes on a new connection of the device.
func (b *stalledBackend) send(all ...mqtt.Publish) {
	c := clustertest.Dial(b.t, b.store, "device", true, nil)
	for _, p := range all {
		clustertest.Send(b.t, c, p)
	}
	time.Sleep(1500 * time.Millisecond)
	c.Abort()
}

func (b *stalledBackend) resume() {
	first := <-b.first
	if err := b.client.Ack(1, first.PacketID, 0); err != nil {
		b.t.Fatal(err)
	}
}

func withAndWithoutReplica(t *testing.T, test func(t *testing.T, replica bool)) {
	for _, replica := range []bool{true, false} {
		clustertest.SimulateSubtest(t, fmt.Sprint("replica=", replica), func(t *testing.T) { test(t, replica) })
	}
}

func TestPlainQoS0FollowsAWeakEntryWhoseForwardIsLost_I4(t *testing.T) {
	withAndWithoutReplica(t, func(t *testing.T, replica bool) {
		b, _ := stallBackend(t, replica)
		m := command.Message{Topic: []byte("state"), Payload: []byte("old"), Publisher: "device", Retain: true, Version: 1}
		cmd := command.Publish{Message: m.Append(nil), Flags: command.ToInboxes | command.ToConnected}
		encode := func(dst []byte) []byte { return command.AppendPublish(dst, &cmd) }
		if _, _, err := b.store.Gateway.ProposeThrough(t.Context(), b.store.Groups.Lane(b.shard), encode, nil); err != nil {
			t.Fatal(err)
		}
		b.send(value("state", "new", false), value("other", "at once", false))
		b.resume()
		b.WaitFor(t, "job=1", "other=at once", "job=2", "state=old", "state=new")
	})
}

// The node of the subscriber commits nothing more, as if it had crashed, and the subscriber moves to another one.
func TestWeakEntryDoesNotFollowPlainQoS0AfterACrash_I4(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b, home := stallBackend(t, false)
		b.send(value("state", "old", true))
		defer clustertest.HoldLane(home, b.shard)()
		b.send(value("state", "new", false), job("3"))
		var after clustertest.Inbox
		defer clustertest.Dial(t, b.store, "backend", false, after.OnMessage).Abort()
		after.WaitFor(t, "job=1", "job=2", "state=old", "job=3")
		b.WaitFor(t, "job=1")
	})
}

func TestPlainQoS0FollowsTheWeakEntriesOfManySources_I4(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b, _ := stallBackend(t, true)
		sources := heldLimit + 100
		for _, payload := range []string{"old", "new"} {
			var all []mqtt.Publish
			for i := range sources {
				all = append(all, value(fmt.Sprint("state/", i), payload, payload == "old"))
			}
			b.send(all...)
		}
		b.resume()
		b.send(job("3"))
		clustertest.WaitFor(t, time.Minute, "the backlog", func() string {
			b.Mu.Lock()
			defer b.Mu.Unlock()
			if !slices.Contains(b.Got, "job=3") {
				return "no third job"
			}
			return ""
		})
		b.Mu.Lock()
		defer b.Mu.Unlock()
		values, counts := map[string]string{}, map[string]int{}
		for _, got := range b.Got {
			topic, payload, _ := strings.Cut(got, "=")
			values[topic] += payload
		}
		for _, v := range values {
			counts[v]++
		}
		if counts["oldnew"] != sources-100 || counts["old"] != 100 {
			t.Errorf("the topics got %v, want both values in order, up to the limit of held messages", counts)
		}
	})
}

func TestPlainQoS0FollowsTheWeakEntriesOfAnEarlierConnection_I4(t *testing.T) {
	withAndWithoutReplica(t, func(t *testing.T, replica bool) {
		b, home := stallBackend(t, replica)
		b.send(value("state", "old", true))
		b.client.Abort()
		b.send(job("3"))
		<-b.first
		b.connect(home)
		b.send(value("state", "new", false))
		b.resume()
		b.WaitFor(t, "job=1", "job=1", "job=2", "state=old", "state=new", "job=3")
	})
}

func TestQoS0MessagesAndWillsCarryTheirOrder_I4(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b, home := stallBackend(t, false)
		for _, node := range []*cluster.Node{b.store, home} {
			c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
				URL: "mqtt://" + node.Addrs().MQTT, ClientID: "device", Clean: true,
				Will: &mqtt.Will{Topic: "state", Payload: []byte("will"), Retain: true},
			})
			if err != nil {
				t.Fatal(err)
			}
			clustertest.Send(t, c, value("state", "retained", true))
			clustertest.Send(t, c, value("state", "plain", false))
			time.Sleep(time.Second)
			c.Abort()
			time.Sleep(time.Second)
		}
		shard, key := b.store.Groups.Replica(b.shard).State, command.SessionKey{ClientID: "backend"}
		info, _ := shard.Session(key)
		page, err := shard.Peek(command.SessionRef{SessionKey: key, Epoch: info.Epoch}, 0, 100, 1<<20)
		if err != nil || len(page.Deliveries) != 8 {
			t.Fatalf("the queue has %d entries (%v), want two jobs and six values", len(page.Deliveries), err)
		}
		var last command.Order
		for _, d := range page.Deliveries {
			if d.Msg.Order.After(last) != d.Weak {
				t.Errorf("entry %d (%s) has the order %#x after %#x", d.Seq, d.Msg.Payload, d.Msg.Order, last)
			}
			last = d.Msg.Order
		}
	})
}
