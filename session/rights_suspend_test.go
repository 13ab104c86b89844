package session_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (r *rig) changeRights(rights session.Rights) {
	r.nodes[0].Server.Enforce(rights)
	r.nodes[0].Server.Review()
	settle()
}

// takeAll expects messages in this order, and acknowledges them.
func (r *rig) takeAll(c *sessiontest.Client, topics ...string) {
	r.Helper()
	for _, topic := range topics {
		c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, topic, "x").PacketID})
	}
	c.ExpectNothing(r.T, time.Second)
}

// resumeForever connects to a session of MQTT 3.1.1 that never expires.
func (r *rig) resumeForever(wantPresent bool) *sessiontest.Client {
	r.Helper()
	c := r.dial(mqtt.V311)
	if ack := c.Connect(r.T, &mqtt.Connect{ClientID: "c"}); ack.SessionPresent != wantPresent {
		r.Errorf("Session Present is %t", ack.SessionPresent)
	}
	return c
}

func TestSuspendedSubscriptionReturnsWithItsBacklog_I30(t *testing.T) {
	for _, filter := range []string{"no/#", "$share/g/no/#"} {
		run(t, func(r *rig) {
			c := r.resumeForever(false)
			c.Subscribe(r.T, 1, filter)
			c.MustSend(r.T, &mqtt.Disconnect{})
			settle()
			r.arrive("no/1", false)
			r.changeRights(fewer{prefix: "no"})
			c = r.resumeForever(true)
			r.arrive("no/2", false)
			r.takeAll(c)
			r.changeRights(fewer{})
			r.arrive("no/3", false)
			r.takeAll(c, "no/1", "no/2", "no/3")
		})
	}
}

// Only the filter is denied here, and the client may read its topics.
func TestSuspendedSubscriptionDeliversNoPermittedTopic_I30(t *testing.T) {
	for _, clean := range []bool{true, false} {
		run(t, func(r *rig) {
			c := r.dial(mqtt.V311)
			c.Connect(r.T, &mqtt.Connect{ClientID: "c", CleanStart: clean})
			c.Subscribe(r.T, 1, "a/+")
			r.changeRights(fewer{prefix: "a/+"})
			r.arrive("a/1", false)
			r.takeAll(c)
			r.changeRights(fewer{})
			if r.arrive("a/2", false); clean {
				r.takeAll(c, "a/2")
			} else {
				r.takeAll(c, "a/1", "a/2")
			}
		})
	}
}

// A client replaces a denied filter with a narrower one, which makes some of the kept messages deliverable.
func TestNewFilterDoesNotOvertakeSuspendedMessages_I4(t *testing.T) {
	for _, overtaken := range []bool{false, true} {
		run(t, func(r *rig) {
			publish := func(payload string) {
				r.cl.Publish(command.Message{Topic: []byte("a/1"), Payload: []byte(payload), QoS: 1})
				settle()
			}
			c := r.resumeForever(false)
			c.Subscribe(r.T, 1, "a/+", "ok")
			r.changeRights(fewer{prefix: "a/+"})
			if publish("old"); overtaken {
				r.arrive("ok", false)
				r.takeAll(c, "ok")
			}
			c.Subscribe(r.T, 1, "unrelated")
			c.ExpectNothing(r.T, time.Second)
			c.Subscribe(r.T, 1, "a/1")
			if publish("new"); overtaken {
				c.ExpectClosed(r.T)
				c = r.resumeForever(true)
			}
			c.ExpectPublish(r.T, "a/1", "old")
			c.ExpectPublish(r.T, "a/1", "new")
		})
	}
}

func TestOtherMessagesPassASuspendedBacklog(t *testing.T) {
	run(t, func(r *rig) {
		c := r.resumeForever(false)
		c.Subscribe(r.T, 1, "no/#", "ok")
		r.changeRights(fewer{prefix: "no"})
		for i, topic := range []string{"no/1", "no/2"} {
			r.arrive(topic, false)
			r.cl.NextSeq("c", uint64(i+1)*100_000) // further than the packet IDs reach
			r.arrive("ok", false)
			r.takeAll(c, "ok")
		}
		r.changeRights(fewer{})
		c.ExpectClosed(r.T)
		r.takeAll(r.resumeForever(true), "no/1", "no/2")
	})
}

func TestQoS2DoesNotTakeThePacketIDOfASuspendedMessage_I17(t *testing.T) {
	run(t, func(r *rig) {
		c := r.resumeForever(false)
		c.Subscribe(r.T, 2, "no", "ok")
		r.changeRights(fewer{prefix: "no"})
		r.cl.Publish(command.Message{Topic: []byte("no"), Payload: []byte("x"), QoS: 2})
		r.cl.NextSeq("c", 1+32767)
		r.cl.Publish(command.Message{Topic: []byte("ok"), Payload: []byte("x"), QoS: 2})
		c.ExpectNothing(r.T, time.Minute)
		r.changeRights(fewer{})
		c.ExpectPublish(r.T, "no", "x")
	})
}

// A client that gets no PUBREL keeps the packet ID, and discards a later message with that ID as a duplicate.
func TestExpiredSuspendedMessageFreesItsPacketID_I2(t *testing.T) {
	run(t, func(r *rig) {
		c := r.resumeForever(false)
		c.Subscribe(r.T, 2, "no")
		r.cl.Publish(command.Message{Topic: []byte("no"), Payload: []byte("x"), QoS: 2, HasExpiry: true, Expiry: 5})
		id := c.ExpectPublish(r.T, "no", "x").PacketID
		r.changeRights(fewer{prefix: "no"})
		c.Close() // the PUBREC is lost
		time.Sleep(time.Minute)
		r.changeRights(fewer{})
		c = r.resumeForever(true)
		if got := expect[*mqtt.Pubrel](r, c).PacketID; got != id {
			r.Fatalf("got a PUBREL for %d, want %d", got, id)
		}
		c.MustSend(r.T, &mqtt.Pubcomp{PacketID: id})
		c.ExpectNothing(r.T, time.Second)
		if s, _ := r.cl.Session("c"); len(s.Inbox) > 0 {
			r.Errorf("the session still has the entries %v", s.Inbox)
		}
	})
}

func TestDeniedMessageThatWasSentFreesItsPacketID_I2(t *testing.T) {
	run(t, func(r *rig) {
		c := r.resumeForever(false)
		c.Subscribe(r.T, 2, "#")
		r.cl.Publish(command.Message{Topic: []byte("no"), Payload: []byte("x"), QoS: 2})
		id := c.ExpectPublish(r.T, "no", "x").PacketID
		c.Close() // the PUBREC is lost
		settle()
		r.changeRights(fewer{prefix: "no"})
		for range 2 {
			c = r.resumeForever(true)
			if got := expect[*mqtt.Pubrel](r, c).PacketID; got != id {
				r.Fatalf("got a PUBREL for %d, want %d", got, id)
			}
			c.Close() // the PUBCOMP is lost, and the message must not come again when the rule is reverted
			settle()
			r.changeRights(fewer{prefix: "other"})
		}
		c = r.resumeForever(true)
		c.MustSend(r.T, &mqtt.Pubcomp{PacketID: expect[*mqtt.Pubrel](r, c).PacketID})
		c.ExpectNothing(r.T, time.Second)
		if s, _ := r.cl.Session("c"); len(s.Inbox) > 0 {
			r.Errorf("the session still has the entries %v", s.Inbox)
		}
	})
}

func TestSuspensionLapsesAfterADay_I10(t *testing.T) {
	for _, connected := range []bool{true, false} {
		run(t, func(r *rig) {
			c := r.resumeForever(false)
			c.Subscribe(r.T, 1, "no", "ok")
			r.changeRights(fewer{prefix: "no"})
			r.arrive("no", false)
			c.ExpectNothing(r.T, 24*time.Hour-time.Second)
			if !connected {
				c.MustSend(r.T, &mqtt.Disconnect{})
				time.Sleep(time.Second)
				c = r.resumeForever(true)
			}
			c.ExpectNothing(r.T, 2*time.Second)
			r.arrive("ok", false)
			r.takeAll(c, "ok")
			if s, _ := r.cl.Session("c"); len(s.Inbox)+len(s.Suspended) > 0 {
				r.Errorf("the session still has the entries %v and the filters %v", s.Inbox, s.Suspended)
			}
		})
	}
}
