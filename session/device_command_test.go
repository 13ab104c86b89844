package session_test

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (r *rig) wantOutcomes(id string, want ...command.DeviceOutcome) {
	r.Helper()
	settle()
	if in, _ := r.cl.Session(id); !slices.Equal(in.Outcomes, want) || len(in.Inbox) > 0 {
		r.Errorf("outcomes %+v with the entries %v, want %+v and no entry", in.Outcomes, in.Inbox, want)
	}
}

// A clean session reads its queue only after a wake-up, which finds no connection yet.
func TestCommandDuringConnectReachesACleanSession(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		run(t, func(r *rig) {
			r.nodes[0].BeforeConnectReturns = func(command.SessionRef) { r.cl.Command("c", "do", "x", time.Minute) }
			c := r.open(v, "c")
			c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, "do", "x").PacketID})
			r.wantOutcomes("c", command.DeviceOutcome{Seq: 1})
		})
	})
}

func TestExpiredCommandIsNotSentAgain(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		r.cl.Command("c", "do", "short", time.Second)
		r.cl.Command("c", "do", "long", time.Minute)
		c.ExpectPublish(r.T, "do", "short")
		c.ExpectPublish(r.T, "do", "long")
		c.Close()
		time.Sleep(2 * time.Second)
		c, _ = r.durable(mqtt.V5, "c")
		p := c.ExpectPublish(r.T, "do", "long")
		if settle(); !p.Dup {
			r.Error("the second delivery lacks DUP")
		}
		c.MustSend(r.T, &mqtt.Puback{PacketID: p.PacketID, Code: mqtt.NotAuthorized})
		r.wantOutcomes("c", command.DeviceOutcome{Seq: 1, Dropped: "expired"}, command.DeviceOutcome{Seq: 2, Code: 0x87})
	})
}
