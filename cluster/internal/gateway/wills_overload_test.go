package gateway_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A client that returns after its will was due must not cancel it, even if the node admits no publish meanwhile.
func TestReconnectDuringOverloadKeepsDueWill_I15(t *testing.T) {
	for name, delayS := range map[string]uint32{"immediate": 0, "delayed": 1} {
		t.Run(name, func(t *testing.T) {
			clustertest.Simulate(t, func(t *testing.T) {
				n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
				defer clustertest.Stop(t, n)
				clustertest.WaitReady(t, n)
				var wills clustertest.Inbox
				clustertest.Subscribe(t, clustertest.Dial(t, n, "backend", false, wills.OnMessage), "status", 1)
				n.Go(func() {
					for local.Sleep(n.Ctx, admission.Tick) == nil {
						n.Admission.Split(&admission.Ticket{}, 1<<15) // work that never finishes
					}
				})
				time.Sleep(time.Second)
				c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
					URL: "mqtt://" + n.Addrs().MQTT, ClientID: "device", SessionExpiry: 3600,
					Will: &mqtt.Will{Topic: "status", Payload: []byte("offline"), QoS: 1, Delay: delayS},
				})
				if err != nil {
					t.Fatal(err)
				}
				c.Abort()
				time.Sleep(n.Groups.LeaseLength() * 3 / 4)
				clustertest.Dial(t, n, "device", false, nil)
				time.Sleep(2 * n.Groups.LeaseLength())
				wills.WaitFor(t, "status=offline")
			})
		})
	}
}
