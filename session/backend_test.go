package session_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// resettable is a socket that notes its reset.
type resettable struct {
	*sessiontest.PipeConn
	reset atomic.Bool
}

func (c *resettable) Reset() { c.reset.Store(true) }

func TestUnconfirmedDisconnectResetsTheConnection_I8_I15(t *testing.T) {
	for _, unavailable := range []bool{false, true} {
		run(t, func(r *rig) {
			near, far := sessiontest.Pipe(4096)
			c, socket := sessiontest.NewClient(near, mqtt.V5), &resettable{PipeConn: far}
			r.nodes[0].Server.Serve(socket, session.Meta{})
			c.Connect(r.T, &mqtt.Connect{ClientID: "c"})
			r.cl.Set(func(f *sessiontest.Faults) { f.Unavailable = unavailable })
			c.MustSend(r.T, &mqtt.Disconnect{})
			c.ExpectClosed(r.T)
			if reset := socket.reset.Load(); reset != unavailable {
				r.Errorf("the cluster is unavailable: %v, the connection was reset: %v", unavailable, reset)
			}
		})
	}
}

func TestResentPublishIsNotRefusedWhileItsOriginalIsInDoubt_I4(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		r.cl.Set(func(f *sessiontest.Faults) { f.Refuse, f.InDoubt = mqtt.QuotaExceeded, true })
		p := pub("t", "x", 1, 1)
		c.MustSend(r.T, p)
		if ack := expect[*mqtt.Puback](r, c); ack.Code != mqtt.QuotaExceeded {
			r.Errorf("a new publish gets %v", ack.Code)
		}
		p.Dup = true
		c.MustSend(r.T, p)
		if got, err := c.Recv(); err == nil {
			r.Errorf("a resent publish gets %v, want the end of the connection", got.Type())
		}
	})
}

func TestResentQoS2PublishWaitsForItsConfirmation_I19(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		p := pub("t", "x", 2, 1)
		c.MustSend(r.T, p)
		expect[*mqtt.Pubrec](r, c)
		c, _ = r.durable(mqtt.V5, "c")
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
		p.Dup = true
		c.MustSend(r.T, p)
		c.ExpectNothing(r.T, time.Second)
		r.cl.ReleaseAll()
		if ack := expect[*mqtt.Pubrec](r, c); ack.Code.Failed() || r.cl.Published() != 1 {
			r.Errorf("PUBREC %v after %d publishes", ack.Code, r.cl.Published())
		}
	})
}

func TestStalledConnectionPausesItsInbox(t *testing.T) {
	run(t, func(r *rig) {
		const count = 400
		c, payload := r.nodes[0].DialPipe(mqtt.V5, 4096), strings.Repeat("x", 16<<10)
		c.Connect(r.T, &mqtt.Connect{ClientID: "c", HasSessionExpiry: true, SessionExpiry: 60, ReceiveMaximum: count})
		c.Subscribe(r.T, 1, "t")
		for range count {
			r.cl.Publish(command.Message{Topic: []byte("t"), Payload: []byte(payload), QoS: 1})
		}
		time.Sleep(time.Second)
		if s, _ := r.cl.Session("c"); s.Window != 1 {
			r.Errorf("the window of the stalled connection is %d", s.Window)
		}
		for range count {
			c.ExpectPublish(r.T, "t", payload)
		}
		if s, _ := r.cl.Session("c"); s.Window != count {
			r.Errorf("the window is %d after the stall", s.Window)
		}
	})
}

func TestEmptyReplayEndsWithoutAPage(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "t")
		settle()
		if s, _ := r.cl.Session("c"); s.Replays != 0 || r.cl.Replays() != 0 {
			r.Errorf("%d replays are unfinished after %d pages", s.Replays, r.cl.Replays())
		}
	})
}

func TestJobEndsWithItsAnswer(t *testing.T) {
	run(t, func(r *rig) {
		c := r.open(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "$share/g/t")
		r.cl.Publish(command.Message{Topic: []byte("t"), Payload: []byte("x"), QoS: 1, Job: true, Explicit: true})
		var topic string
		answer := func(verb string, want mqtt.ReasonCode) {
			c.MustSend(r.T, pub(topic, verb, 1, 1))
			if ack := expect[*mqtt.Puback](r, c); ack.Code != want {
				r.Errorf("%s gets %v, want %v", verb, ack.Code, want)
			}
		}
		for _, verb := range []string{"release", "done"} {
			job := c.ExpectPublish(r.T, "t", "x")
			c.MustSend(r.T, &mqtt.Puback{PacketID: job.PacketID})
			topic = strings.TrimSuffix(propertyValues(job, terms.Answer), ";")
			answer("working", mqtt.Success)
			c.MustSend(r.T, pub(topic, verb, 0, 0))
		}
		answer("done", mqtt.NoMatchingSubscribers)
		c.ExpectNothing(r.T, time.Second)
	})
}
