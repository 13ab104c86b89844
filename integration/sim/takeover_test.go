package sim

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// dialAs is dialDevice for a client with other options. It records payloads instead of topics.
func (c *cutOff) dialAs(t *testing.T, m *machine, o mqttc.Options) (*device, error) {
	d := &device{got: make(chan string, 100)}
	o.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return c.Hub.Node("host-"+o.ClientID).Dial(ctx, m.id+":1883")
	}
	o.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) { d.got <- string(p.Payload) }
	var err error
	if d.Client, err = mqttc.Dial(t.Context(), o); err == nil {
		t.Cleanup(d.Abort)
	}
	return d, err
}

func (c *cutOff) mustDialAs(t *testing.T, m *machine, o mqttc.Options, filters ...string) *device {
	t.Helper()
	d, err := c.dialAs(t, m, o)
	for i := 0; err == nil && i < len(filters); i++ {
		err = d.subscribe(t, filters[i])
	}
	if err != nil {
		t.Fatalf("connect %s to %s: %v", o.ClientID, m.id, err)
	}
	return d
}

// cutFrom cuts the links between the gateway and the nodes with the given indexes.
func (c *cutOff) cutFrom(nodes ...int) {
	for _, i := range nodes {
		c.Hub.Cut(c.gateway.id, c.nodes[i].id)
		c.Hub.Cut(c.nodes[i].id, c.gateway.id)
	}
}

// received waits, and returns what has arrived since the last call.
func (d *device) received(wait time.Duration) (got []string) {
	for time.Sleep(wait); len(d.got) > 0; {
		got = append(got, <-d.got)
	}
	return got
}

// TestSlowWillPrecedesNextPublish_I15 keeps a will from a subscriber for longer than a CONNACK waits. The client
// can use other topics meanwhile.
func TestSlowWillPrecedesNextPublish_I15(t *testing.T) {
	bubble(t, 420, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		watcher := c.mustDialAs(t, c.gateway, mqttc.Options{ClientID: "watcher", Clean: true}, "status")
		opt := mqttc.Options{ClientID: "d", Clean: true, Will: &mqtt.Will{Topic: "status", Payload: []byte("offline"), QoS: 1}}
		c.mustDialAs(t, c.nodes[0], opt)
		c.cutFrom(1)
		began := time.Now()
		defer time.AfterFunc(4*time.Second, c.Hub.HealAll).Stop()
		d := c.mustDialAs(t, c.nodes[0], opt)
		if err := <-d.publish(t, "other"); err != nil || time.Since(began) > 3*time.Second {
			t.Errorf("a publish to another topic ended after %v: %v", time.Since(began), err)
		}
		if _, err := d.Publish(t.Context(), &mqtt.Publish{Topic: []byte("status"), Payload: []byte("online"), QoS: 1}); err != nil {
			t.Fatal(err)
		}
		if got := watcher.received(5 * time.Second); !slices.Equal(got, []string{"offline", "online"}) {
			t.Errorf("I15: the subscriber received %q", got)
		}
	})
}

// TestUnansweredConnectKeepsTheWill_I15 lets a CONNECT commit after its node has turned the client away.
func TestUnansweredConnectKeepsTheWill_I15(t *testing.T) {
	bubble(t, 421, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		c.disableRemedies() // the gateway would go out of service, and never commit the CONNECT
		opt := mqttc.Options{ClientID: "d", SessionExpiry: 3600, Will: &mqtt.Will{Topic: "will/old", QoS: 1, Delay: 15}}
		c.mustDialAs(t, c.gateway, opt).Abort()
		due := time.Now().Add(15 * time.Second)
		time.Sleep(time.Second)
		c.cutFrom(1)
		opt.Will = &mqtt.Will{Topic: "will/new", QoS: 1}
		if _, err := c.dialAs(t, c.gateway, opt); err == nil {
			t.Fatal("the CONNECT was accepted without the shard's leader")
		}
		c.Hub.HealAll()
		if got := c.sub.received(time.Until(due) - time.Second); len(got) > 0 {
			t.Errorf("I15: wills before the end of the delay: %q", got)
		}
		if got := c.sub.received(3 * time.Second); !slices.Equal(got, []string{"will/old"}) {
			t.Errorf("I15: wills at the end of the delay: %q", got)
		}
	})
}

// TestReplacedConnectionCannotPublish_I9 moves a client without subscriptions, so that no route changes.
func TestReplacedConnectionCannotPublish_I9(t *testing.T) {
	for name, cut := range map[string][]int{"the routing lease lapses": {0, 1}, "the old node keeps its leases": {1}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 422, func(t *testing.T, o Options) {
				c := newCutOff(t, o, nil)
				watcher := c.mustDialAs(t, c.nodes[0], mqttc.Options{ClientID: "watcher", Clean: true}, "old")
				opt := mqttc.Options{ClientID: "d", Clean: true}
				old := c.mustDialAs(t, c.gateway, opt)
				c.cutFrom(cut...)
				if len(cut) > 1 {
					time.Sleep(time.Second)
				}
				began := time.Now()
				if err := <-c.mustDialAs(t, c.nodes[1], opt).publish(t, "new"); err != nil || time.Since(began) > time.Second {
					t.Fatalf("the successor's publish ended after %v: %v", time.Since(began), err)
				}
				acked := old.publish(t, "old")
				c.Hub.Reset(c.gateway.id, c.nodes[0].id) // loses the notification of the takeover
				c.Hub.Heal(c.gateway.id, c.nodes[0].id)
				c.Hub.Heal(c.nodes[0].id, c.gateway.id)
				time.Sleep(2 * time.Second)
				c.Hub.HealAll()
				if err := <-acked; err == nil || len(watcher.received(time.Second)) > 0 {
					t.Errorf("I9: the replaced connection has published (error %v)", err)
				}
			})
		})
	}
}

// TestTwoTakeoversWithinARoutingLease_I9 replaces a connection twice while its node can still route.
func TestTwoTakeoversWithinARoutingLease_I9(t *testing.T) {
	bubble(t, 425, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		opt := mqttc.Options{ClientID: "d", Clean: true}
		old := c.mustDialAs(t, c.gateway, opt)
		c.cutPeers(c.gateway)
		c.mustDialAs(t, c.nodes[0], opt).Abort()
		time.Sleep(20 * time.Millisecond)
		if err := <-c.mustDialAs(t, c.nodes[1], opt).publish(t, "new"); err != nil {
			t.Fatal(err)
		}
		if err := <-old.publish(t, "old"); err == nil {
			t.Error("I9: the first connection has published after the third one")
		}
	})
}

// TestTakeoverAfterOneThatCannotFence_I9 puts the first connection on the control leader, and the second on the
// shard's leader, which has no link to it.
func TestTakeoverAfterOneThatCannotFence_I9(t *testing.T) {
	bubble(t, 426, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		c.leads(t, 0, c.gateway)
		time.Sleep(time.Second)
		opt := mqttc.Options{ClientID: "d", Clean: true}
		old := c.mustDialAs(t, c.gateway, opt)
		c.cutFrom(1)
		c.mustDialAs(t, c.nodes[1], opt).Abort()
		time.Sleep(time.Second)
		if err := <-c.mustDialAs(t, c.nodes[0], opt).publish(t, "new"); err != nil {
			t.Fatal(err)
		}
		if err := <-old.publish(t, "old"); err == nil {
			t.Error("I9: the first connection has published after the third one")
		}
	})
}

// TestTakeoverKeepsAcknowledgements_I8 moves an MQTT 3.1.1 client away from a node that cannot commit its PUBACK
// and its DISCONNECT.
func TestTakeoverKeepsAcknowledgements_I8(t *testing.T) {
	for name, tc := range map[string]struct {
		to         int
		disconnect bool
		will       *mqtt.Will
	}{
		"live connection":            {to: 0},
		"after DISCONNECT":           {to: 0, disconnect: true},
		"through the control leader": {to: 1, disconnect: true, will: &mqtt.Will{Topic: "will/d", QoS: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 423, func(t *testing.T, o Options) {
				c := newCutOff(t, o, nil)
				opt := mqttc.Options{ClientID: "d", Version: mqtt.V311, Will: tc.will}
				old := c.mustDialAs(t, c.gateway, opt, "job")
				acked := c.sub.publish(t, "job")
				<-old.got
				c.cutFrom(1)
				defer time.AfterFunc(2*time.Second, c.Hub.HealAll).Stop()
				time.Sleep(10 * time.Millisecond)
				if tc.disconnect {
					_ = old.Disconnect(t.Context(), mqtt.Success)
				}
				d, err := c.dialAs(t, c.nodes[tc.to], opt)
				if err := errors.Join(err, <-acked); err != nil {
					t.Fatal(err)
				}
				if len(d.received(3*time.Second)) > 0 {
					t.Error("I8: an acknowledged message was redelivered")
				}
				if got := c.sub.received(0); len(got) > 0 {
					t.Errorf("I15: wills after a DISCONNECT: %q", got)
				}
			})
		})
	}
}

// TestDisconnectBehindALongPause_I15 reconnects a client whose DISCONNECT stays unread for several seconds.
func TestDisconnectBehindALongPause_I15(t *testing.T) {
	bubble(t, 424, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		c.cutFrom(0)
		defer time.AfterFunc(3*time.Second, c.Hub.HealAll).Stop()
		time.Sleep(time.Second)
		if err := errors.Join(c.pub.Write(&mqtt.Publish{Topic: []byte("last")}), c.pub.Write(&mqtt.Disconnect{}), c.pub.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
		mustDialDevice(t, c.World, c.nodes[1], "publisher")
		if got := c.sub.received(3 * time.Second); len(got) > 0 {
			t.Errorf("I15: wills after a DISCONNECT: %q", got)
		}
	})
}

// TestTakeoverReadsTheBacklog_I8_I15 moves a client whose PUBACK, and perhaps DISCONNECT, wait behind a blocked packet.
func TestTakeoverReadsTheBacklog_I8_I15(t *testing.T) {
	large := &mqtt.Publish{Topic: []byte("large"), Payload: make([]byte, 30_000)}
	subscribe := &mqtt.Subscribe{PacketID: 99, Filters: []mqtt.SubscribeFilter{{Filter: "more"}}}
	for name, tc := range map[string]struct {
		blocked []mqtt.Packet
		cut     []int
		wills   int
	}{
		"rate limit":         {blocked: []mqtt.Packet{large, large, large}},
		"SUBSCRIBE":          {blocked: []mqtt.Packet{subscribe}, cut: []int{1}},
		"without DISCONNECT": {blocked: []mqtt.Packet{large, large, large}, wills: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 427, func(t *testing.T, o Options) {
				c := newCutOff(t, o, func(cfg *cluster.Config) { cfg.Session.ClientBytes = 5000 })
				opt := mqttc.Options{ClientID: "d", SessionExpiry: 60, Will: &mqtt.Will{Topic: "will/d", QoS: 1}}
				old := c.mustDialAs(t, c.gateway, opt, "job")
				for range cap(old.got) { // the client acknowledges nothing while this channel is full
					old.got <- ""
				}
				err := <-c.sub.publish(t, "job")
				time.Sleep(200 * time.Millisecond)
				c.cutFrom(tc.cut...)
				defer time.AfterFunc(time.Second, c.Hub.HealAll).Stop() // the CONNACK needs every gateway to have the routes
				for _, p := range tc.blocked {
					err = errors.Join(err, old.Write(p))
				}
				<-old.got
				time.Sleep(20 * time.Millisecond)
				if tc.wills == 0 {
					err = errors.Join(err, old.Write(&mqtt.Disconnect{}))
				}
				if err = errors.Join(err, old.Flush(t.Context())); err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				d := c.mustDialAs(t, c.nodes[0], opt)
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("the takeover took %v", took)
				}
				if len(d.received(3*time.Second)) > 0 {
					t.Error("I8: an acknowledged message was redelivered")
				}
				if got := c.sub.received(0); len(got) != tc.wills {
					t.Errorf("I15: got the wills %q, want %d", got, tc.wills)
				}
			})
		})
	}
}
