package session_test

import (
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// ackCounting is a socket that counts its immediate TCP acknowledgements.
type ackCounting struct {
	*sessiontest.PipeConn
	acks atomic.Int32
}

func (c *ackCounting) AckNow() { c.acks.Add(1) }

func TestOnlyThePubackOfAnOpenJobIsAcknowledgedAtOnce(t *testing.T) {
	run(t, func(r *rig) {
		near, far := sessiontest.Pipe(4096)
		c, socket := sessiontest.NewClient(near, mqtt.V5), &ackCounting{PipeConn: far}
		r.nodes[0].Server.Serve(socket, session.Meta{})
		c.Connect(r.T, &mqtt.Connect{ClientID: "c"})
		c.Subscribe(r.T, 1, "$share/g/t")
		for i, explicit := range []bool{false, true, false, true} {
			r.cl.Publish(command.Message{Topic: []byte("t"), Payload: []byte("x"), QoS: 1, Job: true, Explicit: explicit})
			c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, "t", "x").PacketID})
			settle()
			if got := socket.acks.Swap(0); (got == 1) != explicit || got > 1 {
				r.Errorf("message %d, explicit: %v, got %d acknowledgements", i, explicit, got)
			}
		}
	})
}
