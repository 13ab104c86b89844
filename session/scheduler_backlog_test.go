package session_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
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
