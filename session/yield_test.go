package session_test

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestDeviceYieldsItsBacklog_I8_I15 takes over a device whose PUBACK and DISCONNECT wait after a blocked SUBSCRIBE.
func TestDeviceYieldsItsBacklog_I8_I15(t *testing.T) {
	for _, end := range []string{"disconnect", "sleep", "none"} {
		t.Run(end, func(t *testing.T) {
			run(t, func(r *rig) {
				watcher := r.nodes[0].DialPipe(mqtt.V5, 4096)
				watcher.Connect(r.T, &mqtt.Connect{ClientID: "watcher"})
				watcher.Subscribe(r.T, 0, "will")
				d := r.device(mqtt.Connect{Will: &mqtt.Will{Topic: "will", Payload: []byte("gone")}})
				d.Subscribe(r.T, 1, "job")
				r.cl.Publish(command.Message{Topic: []byte("job"), Payload: []byte("x"), QoS: 1})
				job := d.ExpectPublish(r.T, "job", "x")
				r.cl.Set(func(f *sessiontest.Faults) { f.Hang = true })
				d.MustSend(r.T, &mqtt.Subscribe{PacketID: 9, Filters: []mqtt.SubscribeFilter{{Filter: "more"}}})
				settle()
				d.MustSend(r.T, &mqtt.Puback{PacketID: job.PacketID})
				if end == "sleep" {
					d.Sleep(60)
				}
				if end != "none" {
					d.MustSend(r.T, &mqtt.Disconnect{})
				}
				server, key := r.nodes[len(r.nodes)-1].Server, command.SessionKey{ClientID: "d"}
				info, _ := server.Client(key)
				if !server.Yield(command.SessionRef{SessionKey: key, Epoch: info.Epoch}, false) {
					r.Error("the takeover does not wait for the backlog")
				}
				time.Sleep(time.Second)
				r.cl.Set(func(f *sessiontest.Faults) { f.Hang = false })
				if end == "none" {
					watcher.ExpectPublish(r.T, "will", "gone")
				}
				settle()
				r.device(mqtt.Connect{}).ExpectNothing(r.T, time.Second)
				watcher.ExpectNothing(r.T, time.Second)
			})
		})
	}
}

func TestClosedConnectionCountsLargeMessagesWithoutSpoolingThem(t *testing.T) {
	run(t, func(r *rig) {
		n, cfg, reg := r.nodes[0], session.DefaultConfig(), prometheus.NewRegistry()
		cfg.Spool = func() (session.Spool, error) {
			r.Error("a discarded payload takes disk space")
			return nil, session.ErrNoSpace
		}
		n.Server = session.NewServer(cfg, n.Backend(), nil, reg)
		r.cl.Set(largeFleet)
		c := n.DialPipe(mqtt.V311, 4<<20)
		c.Connect(r.T, &mqtt.Connect{ClientID: "burst"})
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
		r.burst(c, *pub("fleet", "x", 1, 0), 40)
		r.burst(c, *pub("fleet", strings.Repeat("x", command.LargePayload+1), 0, 0), 2)
		key := command.SessionKey{ClientID: "burst"}
		info, _ := n.Server.Client(key)
		n.Server.Kick(key, info.Epoch, mqtt.AdministrativeAction)
		time.Sleep(10 * time.Second)
		if got := labelled(r.T, reg, "flotilla_messages_dropped_total")["disconnected"]; got != 2 {
			r.Errorf("%v messages count as dropped, want 2", got)
		}
	})
}
