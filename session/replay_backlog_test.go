package session_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestOldValueInTheBacklogHidesNoRetainedMessage_I13(t *testing.T) {
	for qos := range byte(2) { // a copy with QoS 0 bypasses the inbox, and must not overtake the old value
		run(t, func(r *rig) {
			c, _ := r.durableMax(mqtt.V5, "c", 1)
			c.Subscribe(r.T, 1, "events", "door")
			settle()
			r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true }) // the inbox withholds its second entry
			r.cl.Publish(retain("events", "x", 1))
			r.cl.Publish(retain("door", "open", 1))
			first := c.ExpectPublish(r.T, "events", "x")
			c.MustSend(r.T, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{"door"}})
			expect[*mqtt.Unsuback](r, c)
			r.cl.Publish(retain("door", "closed", qos))
			c.Subscribe(r.T, 1, "door")
			c.MustSend(r.T, &mqtt.Puback{PacketID: first.PacketID})
			time.Sleep(time.Second)
			r.cl.ReleaseAll()
			c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, "door", "open").PacketID})
			if !c.ExpectPublish(r.T, "door", "closed").Retain {
				r.Error("the retained message has RETAIN 0")
			}
		})
	}
}

func TestReplayReachesASubscriberThatNeverCatchesUp_I27(t *testing.T) {
	const backlog, topics = 30, 20 // two pages
	for _, qos := range []struct{ sub, msg byte }{{1, 1}, {1, 0}, {0, 1}} {
		run(t, func(r *rig) {
			c, _ := r.durableMax(mqtt.V5, "c", 1)
			c.Subscribe(r.T, 1, "events")
			settle()
			for i := range topics {
				r.cl.Publish(retain("r/"+sprint(i), "v", qos.msg))
			}
			for range backlog {
				r.cl.Publish(retain("events", "x", 1))
			}
			p, got := c.ExpectPublish(r.T, "events", "x"), 0
			c.Subscribe(r.T, qos.sub, "r/+")
			for range 5 * backlog {
				if p.Retain {
					got++
				} else {
					r.cl.Publish(retain("events", "x", 1))
				}
				if p.QoS > 0 {
					c.MustSend(r.T, &mqtt.Puback{PacketID: p.PacketID})
				}
				p = expect[*mqtt.Publish](r, c)
			}
			if got != topics {
				r.Errorf("QoS %+v: got %d retained messages, want %d", qos, got, topics)
			}
		})
	}
}

func TestQoS0CopyOvertakesNoOldValue_I13(t *testing.T) {
	for name, qos := range map[string]byte{"QoS 0 subscription": 0, "unanswered fetch": 1} {
		t.Run(name, func(t *testing.T) {
			run(t, func(r *rig) {
				c, _ := r.durableMax(mqtt.V5, "c", 1)
				c.Subscribe(r.T, 1, "door")
				settle()
				r.cl.Publish(retain("door", "ajar", 1))
				r.cl.Publish(retain("door", "open", 1))
				first := c.ExpectPublish(r.T, "door", "ajar")
				c.MustSend(r.T, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{"door"}})
				expect[*mqtt.Unsuback](r, c)
				r.cl.Publish(retain("door", "closed", 0))
				r.cl.Set(func(f *sessiontest.Faults) { f.NoReplica = qos == 1 })
				c.Subscribe(r.T, qos, "door")
				settle()
				c.MustSend(r.T, &mqtt.Puback{PacketID: first.PacketID})
				time.Sleep(100 * time.Millisecond)
				r.cl.Set(func(f *sessiontest.Faults) { f.NoReplica = false })
				c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, "door", "open").PacketID})
				c.ExpectPublish(r.T, "door", "closed")
			})
		})
	}
}
