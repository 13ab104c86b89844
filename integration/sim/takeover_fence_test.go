package sim

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestThirdConnectionFencesTheFirst_I9 lets the node of the second connection lose its lease without having
// reached the first, which is on the control leader.
func TestThirdConnectionFencesTheFirst_I9(t *testing.T) {
	bubble(t, 428, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		c.disableRemedies() // a new shard leader would close the first connection
		c.leads(t, 0, c.gateway)
		time.Sleep(time.Second)
		opt := mqttc.Options{ClientID: "d", Clean: true}
		old := c.mustDialAs(t, c.gateway, opt)
		c.cutFrom(0, 1)
		c.mustDialAs(t, c.nodes[1], opt).Abort()
		time.Sleep(100 * time.Millisecond)
		c.Hub.Reset(c.gateway.id, c.nodes[0].id) // loses the notification of the takeover
		c.Hub.Heal(c.gateway.id, c.nodes[0].id)
		c.Hub.Heal(c.nodes[0].id, c.gateway.id)
		for i := range 40 { // the first connection keeps its node's routing lease in use
			if err := <-old.publish(t, "old"); err != nil {
				t.Fatalf("the first connection was closed too early, at publish %d: %v", i, err)
			}
			time.Sleep(200 * time.Millisecond)
		}
		if err := <-c.mustDialAs(t, c.nodes[0], opt).publish(t, "new"); err != nil {
			t.Fatal(err)
		}
		if err := <-old.publish(t, "old"); err == nil {
			t.Error("I9: the first connection has published after the third one")
		}
	})
}

// TestCloseConfirmsTheDisconnect_I8_I15 silences a node for less than its node lease. Its client sends a PUBACK
// and a DISCONNECT, and reconnects elsewhere as soon as the broker has closed the connection.
func TestCloseConfirmsTheDisconnect_I8_I15(t *testing.T) {
	bubble(t, 429, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		opt := mqttc.Options{ClientID: "d", SessionExpiry: 60, Will: &mqtt.Will{Topic: "will/d", QoS: 1}}
		old := c.mustDialAs(t, c.gateway, opt, "job")
		acked := c.sub.publish(t, "job")
		<-old.got
		c.cutPeers(c.gateway)
		defer time.AfterFunc(2500*time.Millisecond, c.Hub.HealAll).Stop()
		time.Sleep(10 * time.Millisecond)
		if err := errors.Join(old.Write(&mqtt.Disconnect{}), <-acked); err != nil {
			t.Fatal(err)
		}
		<-old.Done()
		if len(c.mustDialAs(t, c.nodes[0], opt).received(3*time.Second)) > 0 {
			t.Error("I8: an acknowledged message was redelivered")
		}
		if got := c.sub.received(0); len(got) > 0 {
			t.Errorf("I15: wills after a DISCONNECT: %q", got)
		}
	})
}

// TestUncommittedDisconnectIsNotConfirmed_I8 keeps a DISCONNECT from its shard.
func TestUncommittedDisconnectIsNotConfirmed_I8(t *testing.T) {
	for name, cut := range map[string][]int{"the node loses its lease": {0, 1}, "the wait expires": {1}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 430, func(t *testing.T, o Options) {
				c := newCutOff(t, o, nil)
				c.disableRemedies() // a new shard leader would commit it
				d := c.mustDialAs(t, c.gateway, mqttc.Options{ClientID: "d", SessionExpiry: 60})
				c.cutFrom(cut...)
				if err := d.Write(&mqtt.Disconnect{}); err != nil {
					t.Fatal(err)
				}
				if <-d.Done(); !errors.Is(d.Err(), syscall.ECONNRESET) {
					t.Errorf("I8: the connection ended with %v, want a reset", d.Err())
				}
			})
		})
	}
}
