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
