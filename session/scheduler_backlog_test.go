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

func TestOnlyBacklogsWaitForThePacer(t *testing.T) {
	run(t, func(r *rig) {
		server, publisher := r.nodes[0].Server, r.open(mqtt.V5, "publisher")
		c, _ := r.durable(mqtt.V5, "device")
		c.Subscribe(r.T, 1, "t")
		c.Close()
		settle()
		publisher.MustSend(r.T, pub("t", "queued", 1, 1))
		expect[*mqtt.Puback](r, publisher)

		release := session.HoldPacer(server)
		defer release()
		c, _ = r.durable(mqtt.V5, "device")
		c.ExpectNothing(r.T, time.Second)
		release()
		c.ExpectPublish(r.T, "t", "queued")
		if settle(); session.Pumps(server) != 0 {
			r.Errorf("an idle server counts %d pumps", session.Pumps(server))
		}

		defer session.HoldPacer(server)()
		publisher.MustSend(r.T, pub("t", "live", 1, 2))
		c.ExpectPublish(r.T, "t", "live")
	})
}

func TestBurstOfBroadcastsWaitsForThePacerWithoutAPump(t *testing.T) {
	for _, page := range []int{1, 2} {
		run(t, func(r *rig) {
			server, key := r.nodes[0].Server, command.SessionKey{ClientID: "device"}
			c, _ := r.durable(mqtt.V5, key.ClientID)
			c.Subscribe(r.T, 1, "t")
			settle()
			r.cl.Set(func(f *sessiontest.Faults) { f.FetchTakes = time.Second })
			for range page {
				r.cl.Publish(command.Message{Topic: []byte("t"), QoS: 1})
			}
			time.Sleep(5 * time.Second)
			release := session.HoldPacer(server)
			defer release()
			info, _ := server.Client(key)
			server.WakeIfBehind(command.SessionRef{SessionKey: key, Epoch: info.Epoch}, math.MaxUint64, command.WeakNotice{}, true)
			if settle(); (session.Pumps(server) == 0) != (page > 1) {
				r.Errorf("after a page of %d, %d pumps run without a turn", page, session.Pumps(server))
			}
			release()
			if settle(); session.Pumps(server) != 1 {
				r.Error("no pump runs after its turn")
			}
			time.Sleep(2 * time.Second)
		})
	}
}
