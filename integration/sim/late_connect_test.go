package sim

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestLateConnect_I1_I10: a client asks a node that is cut off for a clean start, gives up, and connects,
// subscribes and leaves elsewhere. When the node is back, its CONNECT does not end what the client has there.
func TestLateConnect_I1_I10(t *testing.T) {
	bubble(t, 900, func(t *testing.T, o Options) {
		o.Shards = 1
		w := formed(t, o)
		near, far := w.apart()
		pub, err := w.newClient("pub").dial(t.Context(), near.id)
		if err != nil {
			t.Fatal(err)
		}
		got := make(chan string, 8)
		x := w.newClient("x")
		x.clean = true
		x.onPacket = func(_ int32, pk mqtt.Packet) {
			if p, ok := pk.(*mqtt.Publish); ok {
				got <- string(p.Payload)
			}
		}
		w.cutPeers(far)
		ctx, cancel := context.WithTimeout(t.Context(), 800*time.Millisecond)
		defer cancel()
		if _, err := x.dial(ctx, far.id); err == nil {
			t.Fatal("a node that is cut off has let a client in")
		}
		mc, err := x.dial(t.Context(), near.id)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := mc.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "t", QoS: 1}); err != nil {
			t.Fatal(err)
		}
		x.goodbye(mc)
		if _, err := pub.Publish(t.Context(), &mqtt.Publish{Topic: []byte("t"), Payload: []byte("kept"), QoS: 1}); err != nil {
			t.Fatal(err)
		}
		w.Hub.HealAll()
		time.Sleep(time.Second)
		x.clean = false
		if mc, err = x.dial(t.Context(), near.id); err != nil {
			t.Fatal(err)
		}
		if !mc.SessionPresent() {
			t.Error("the session is gone")
		}
		select {
		case <-got:
		case <-after(10 * time.Second):
			t.Error("the message is lost")
		}
		_, _ = mc.Close(), pub.Close()
		w.Close(true)
	})
}

// TestLateEndOfASession_I1: an operator asks a node that is cut off to end a session, gives up, and has it
// ended elsewhere. When the node is back, its command does not end the session that the client has made
// since.
func TestLateEndOfASession_I1(t *testing.T) {
	bubble(t, 901, func(t *testing.T, o Options) {
		o.Shards = 1
		w := formed(t, o)
		near, far := w.apart()
		x := w.newClient("x")
		connect := func() *mqttc.Client {
			mc, err := x.dial(t.Context(), near.id)
			if err != nil {
				t.Fatal(err)
			}
			return mc
		}
		x.goodbye(connect())
		w.cutPeers(far)
		ctx, cancel := context.WithTimeout(t.Context(), 800*time.Millisecond)
		defer cancel()
		if _, err := far.node.EndSession(ctx, "x"); err == nil {
			t.Fatal("a node that is cut off has ended a session")
		}
		if ok, err := near.node.EndSession(t.Context(), "x"); err != nil || !ok {
			t.Fatalf("end the session: %v, %v", ok, err)
		}
		mc := connect()
		if _, err := mc.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "t", QoS: 1}); err != nil {
			t.Fatal(err)
		}
		x.goodbye(mc)
		w.Hub.HealAll()
		time.Sleep(time.Second)
		mc = connect()
		if !mc.SessionPresent() {
			t.Error("the session is gone")
		}
		_ = mc.Close()
		w.Close(true)
	})
}
