package session_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestReplayWaitsForAdmissionWhileTheInboxIsDelivered(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		a.cl.Publish(command.Message{Topic: []byte("a/1"), Payload: []byte("stored"), QoS: 1, Retain: true})
		a.cl.Set(func(f *sessiontest.Faults) { f.NoSpace = true }) // the page must be read again
		c, _ := a.durable(mqtt.V5, "c")
		c.Subscribe(a.T, 1, "a/#")
		settle()
		end := a.overload(admission.Subscribe)
		a.cl.Set(func(f *sessiontest.Faults) { f.NoSpace = false })
		c.ExpectNothing(a.T, time.Minute)
		a.cl.Publish(command.Message{Topic: []byte("a/2"), Payload: []byte("live"), QoS: 1})
		c.ExpectPublish(a.T, "a/2", "live")
		end()
		c.ExpectPublish(a.T, "a/1", "stored")
	})
}
