package session_test

import (
	"math"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// expectFailedSubscribe checks that the connection closes without a SUBACK.
func expectFailedSubscribe(r *rig, c *sessiontest.Client) {
	r.T.Helper()
	c.ExpectNothing(r.T, session.DefaultConfig().SubscribeTimeout-time.Second)
	if p, err := c.Recv(); err == nil && p.Type() != mqtt.TypeDisconnect {
		r.T.Fatalf("got %v, want the end of the connection", p.Type())
	}
	c.ExpectClosed(r.T)
}

// TestSubackWaitsForTheHorizon_I2 publishes in response to a SUBACK that an outage has delayed.
func TestSubackWaitsForTheHorizon_I2(t *testing.T) {
	for _, clean := range []bool{true, false} {
		run(t, func(r *rig) {
			c := r.dial(mqtt.V311)
			c.Connect(r.T, &mqtt.Connect{ClientID: "c", CleanStart: clean})
			r.cl.Set(func(f *sessiontest.Faults) { f.FailFetches = math.MaxInt })
			time.AfterFunc(3*time.Second, func() { r.cl.Set(func(f *sessiontest.Faults) { f.FailFetches = 0 }) })
			c.Subscribe(r.T, 2, "valve/#")
			r.cl.Publish(command.Message{Topic: []byte("valve/1"), Payload: []byte("open"), QoS: 2, Retain: true})
			if c.ExpectPublish(r.T, "valve/1", "open").Retain {
				r.T.Error("a message from after the SUBACK has RETAIN 1")
			}
			c.ExpectNothing(r.T, 10*time.Second)
		})
	}
}

// TestSubscribeFailsWithoutAHorizon also checks that a subscription without a replay needs none.
func TestSubscribeFailsWithoutAHorizon(t *testing.T) {
	run(t, func(r *rig) {
		c := r.open(mqtt.V5, "c")
		r.cl.Set(func(f *sessiontest.Faults) { f.FailFetches = math.MaxInt })
		c.MustSend(r.T, &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "a/#", RetainHandling: 2}}})
		expect[*mqtt.Suback](r, c)
		c.MustSend(r.T, &mqtt.Subscribe{PacketID: 2, Filters: []mqtt.SubscribeFilter{{Filter: "b/#"}}})
		expectFailedSubscribe(r, c)
	})
}

func TestRaisingAReplayToQoS2StoresItsHorizon_I2(t *testing.T) {
	run(t, func(r *rig) {
		r.cl.Publish(command.Message{Topic: []byte("valve/1"), Payload: []byte("open"), QoS: 2, Retain: true})
		r.cl.Set(func(f *sessiontest.Faults) { f.DropReplays = math.MaxInt })
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "valve/#")
		r.cl.Publish(command.Message{Topic: []byte("other"), Payload: []byte("later"), QoS: 2, Retain: true})
		c.MustSend(r.T, &mqtt.Subscribe{PacketID: 9, Filters: []mqtt.SubscribeFilter{{Filter: "valve/#", QoS: 2, RetainHandling: 1}}})
		expect[*mqtt.Suback](r, c)
		if s, _ := r.cl.Session("c"); s.Queued[0] != 2 {
			r.Errorf("the stored horizon is %d, want 2, that of the first SUBSCRIBE", s.Queued[0])
		}
		r.cl.Set(func(f *sessiontest.Faults) { f.DropReplays = 0 })
		c.ExpectPublish(r.T, "valve/1", "open")
	})
}
