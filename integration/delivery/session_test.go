package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestSessionMovesBetweenNodes: a durable session that comes back on another node is all there: the flag, the
// subscriptions, what waited, and the order. I1 I4 I10.
func TestSessionMovesBetweenNodes(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	publisher := device.Connect(t, c.Nodes[0], "publisher")
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		t.Run(v.String(), func(t *testing.T) {
			id, topic := fmt.Sprintf("mover-%d", v), fmt.Sprintf("move/%d", v)
			at := device.Connect(t, c.Nodes[0], id, device.Version(v))
			if at.SessionPresent() {
				t.Error("session present at the first CONNECT")
			}
			at.MustSubscribe(t, mqtt.SubscribeFilter{Filter: topic + "/#", QoS: 2})
			sent := 0
			qos := byte(1 + v%2) // order is promised per QoS (v5:MQTT-4.6.0-6)
			for _, to := range []int{1, 2, 0, 0} {
				at.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "fence", QoS: 1}) // what was acknowledged does not come again
				_ = at.Close()                                                     // without DISCONNECT
				for range 10 {
					publisher.MustPublish(t, topic+"/x", fmt.Sprint(sent), qos)
					sent++
				}
				at = device.Connect(t, c.Nodes[to], id, device.Version(v))
				if !at.SessionPresent() && v != mqtt.V31 { // 3.1 has no such flag
					t.Fatalf("on %s: no session present", c.Nodes[to].ID)
				}
				publisher.MustPublish(t, topic+"/x", fmt.Sprint(sent), qos)
				sent++
				if diff := cmp.Diff(device.Numbers(sent-11, sent), at.Wait(t, 11)); diff != "" {
					t.Fatalf("on %s (-want +got):\n%s", c.Nodes[to].ID, diff)
				}
			}
			_ = at.Close()
			fresh := device.Connect(t, c.Nodes[1], id, device.Version(v), device.Clean)
			if fresh.SessionPresent() {
				t.Error("session present after a clean start")
			}
			publisher.MustPublish(t, topic+"/x", "nobody", 1)
			fresh.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "fence", QoS: 1})
			if got := fresh.Payloads(); len(got) != 0 {
				t.Errorf("a clean start left something: %v", got)
			}
		})
	}
}

// TestTakeoverOnAnotherNode: the new connection wins at once, the old one is told, and what the old one
// acknowledges later changes nothing. I8 I9 I17.
func TestTakeoverOnAnotherNode(t *testing.T) {
	harness.Long(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	publisher := device.Connect(t, c.Nodes[2], "publisher")
	old := device.Connect(t, c.Nodes[0], "owner", device.ManualAck)
	old.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "take/over", QoS: 1})
	for i := range 3 {
		publisher.MustPublish(t, "take/over", fmt.Sprint(i), 1)
	}
	old.Wait(t, 3)
	first := old.Messages()
	if err := old.Ack(1, first[0].PacketID, mqtt.Success); err != nil {
		t.Fatal(err)
	}
	old.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "fence", QoS: 1})

	// closed waits until a connection that was just taken over is closed. I9 gives that one second.
	closed := func(c *device.Device) error {
		start := time.Now()
		reason := c.WaitGone(t, harness.Slack(time.Second))
		harness.Within(t, "closing the old connection", time.Since(start), time.Second)
		return reason
	}
	next := device.Connect(t, c.Nodes[1], "owner")
	if !next.SessionPresent() {
		t.Error("no session present after the takeover")
	}
	reason := closed(old)
	var told *mqttc.DisconnectError
	if !errors.As(reason, &told) || told.Code != mqtt.SessionTakenOver {
		t.Errorf("the old connection ended with %v, want DISCONNECT 0x8E", reason)
	}
	next.Wait(t, 2)
	publisher.MustPublish(t, "take/over", "3", 1)
	if diff := cmp.Diff([]string{"1", "2", "3"}, next.Wait(t, 3)); diff != "" {
		t.Errorf("after the takeover (-want +got):\n%s", diff)
	}
	for i, m := range next.Messages()[:2] {
		if !m.Dup || m.PacketID != first[i+1].PacketID {
			t.Errorf("redelivery %d: DUP %v, packet id %d, want DUP and %d", i, m.Dup, m.PacketID, first[i+1].PacketID)
		}
	}
	// The same on one node, and with a client of MQTT 3.1.1, which is just closed.
	again := device.Connect(t, c.Nodes[1], "owner", device.Version(mqtt.V311))
	if err := closed(next); !errors.As(err, &told) || told.Code != mqtt.SessionTakenOver {
		t.Errorf("takeover on the same node: the old connection ended with %v, want DISCONNECT 0x8E", err)
	}
	device.Connect(t, c.Nodes[2], "owner")
	_ = closed(again)
}

// TestQoS2EndsOnAnotherNode: a durable publisher starts the handshake on one node and ends it on another; the
// message arrives once. A PUBREL for an unknown packet id is answered. I2 I19.
func TestQoS2EndsOnAnotherNode(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	sub := device.Connect(t, c.Nodes[2], "receiver")
	sub.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "once/#", QoS: 2})

	got := make(chan mqtt.Packet, 16) // answers of one handshake
	keep := func(o *mqttc.Options) {
		o.OnPacket = func(_ *mqttc.Client, p mqtt.Packet) bool {
			switch p := p.(type) {
			case *mqtt.Pubrec:
				ack := *p
				got <- &ack
				return true // and no PUBREL by itself
			case *mqtt.Pubcomp:
				ack := *p
				got <- &ack
				return true
			}
			return false
		}
	}
	expect := func(what string, typ mqtt.Type) {
		t.Helper()
		select {
		case p := <-got:
			if p.Type() != typ {
				t.Fatalf("%s: got %v, want %v", what, p.Type(), typ)
			}
		case <-time.After(harness.Patience):
			t.Fatalf("%s: no answer", what)
		}
	}
	message := func(payload string, dup bool) *mqtt.Publish {
		return &mqtt.Publish{Topic: []byte("once/x"), Payload: []byte(payload), QoS: 2, PacketID: 77, Dup: dup}
	}
	send := func(b *device.Device, p mqtt.Packet) {
		t.Helper()
		if err := b.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	a := device.Connect(t, c.Nodes[0], "sender", keep)
	send(a, message("one", false))
	expect("PUBLISH on n1", mqtt.TypePubrec)
	_ = a.Close()
	b := device.Connect(t, c.Nodes[1], "sender", keep)
	send(b, message("one", true)) // PUBREC was lost
	expect("PUBLISH again on n2", mqtt.TypePubrec)
	_ = b.Close()
	d := device.Connect(t, c.Nodes[2], "sender", keep)
	send(d, &mqtt.Pubrel{PacketID: 77})
	expect("PUBREL on n3", mqtt.TypePubcomp)
	_ = d.Close()
	e := device.Connect(t, c.Nodes[0], "sender", keep)
	send(e, &mqtt.Pubrel{PacketID: 77}) // PUBCOMP was lost
	expect("PUBREL again on n1", mqtt.TypePubcomp)
	for _, payload := range []string{"one", "end"} { // the id is free: new messages, in order on one topic and QoS
		send(e, message(payload, false))
		expect("a new PUBLISH", mqtt.TypePubrec)
		send(e, &mqtt.Pubrel{PacketID: 77})
		expect("its PUBREL", mqtt.TypePubcomp)
	}
	if diff := cmp.Diff([]string{"one", "one", "end"}, sub.Wait(t, 3)); diff != "" {
		t.Errorf("received (-want +got):\n%s", diff)
	}
}

// TestSubscriptionIsEffectiveEverywhere: a publish that starts after SUBACK, on any node, arrives. I5.
func TestSubscriptionIsEffectiveEverywhere(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	var publishers []*device.Device
	for _, n := range c.Nodes {
		publishers = append(publishers, device.Connect(t, n, "probe-"+n.ID))
	}
	for round := range 60 {
		durable := round%2 == 0
		id := fmt.Sprintf("s%d", round)
		edit := func(*mqttc.Options) {}
		if !durable {
			edit = device.Transient
		}
		sub := device.Connect(t, c.Nodes[round%3], id, edit)
		topic := fmt.Sprintf("probe/%d", round)
		qos := byte(round / 2 % 3)
		sub.MustSubscribe(t, mqtt.SubscribeFilter{Filter: topic, QoS: qos})
		var wg sync.WaitGroup
		for _, p := range publishers {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
				defer cancel()
				ack, err := p.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(p.ClientID()), QoS: 1})
				if err != nil || ack.Code == mqtt.NoMatchingSubscribers {
					t.Errorf("round %d: probe of %s: %v %v", round, p.ClientID(), ack.Code, err)
				}
			})
		}
		wg.Wait()
		got := sub.Wait(t, 3)
		slices.Sort(got)
		if diff := cmp.Diff([]string{"probe-n1", "probe-n2", "probe-n3"}, got); diff != "" {
			t.Fatalf("round %d, durable %v, QoS %d (-want +got):\n%s", round, durable, qos, diff)
		}
		_ = sub.Close()
	}
	if code := publishers[0].MustPublish(t, "probe/nobody", "x", 1); code != mqtt.NoMatchingSubscribers {
		t.Errorf("PUBACK without a subscriber: %v, want 0x10", code)
	}
}
