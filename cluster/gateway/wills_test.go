package gateway_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/internal/admission"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestWillsWaitForAdmissionButNotForever(t *testing.T) {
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
		const devices = 10
		for i := range devices {
			c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
				URL: "mqtt://" + n.Addrs().MQTT, ClientID: fmt.Sprint(i), Clean: true,
				Will: &mqtt.Will{Topic: "status", Payload: []byte("offline"), QoS: 1},
			})
			if err != nil {
				t.Fatal(err)
			}
			c.Abort()
		}
		time.Sleep(n.Groups.LeaseLength() / 2)
		if wills.WaitFor(t); n.Admission.BusyPublishers() == 0 {
			t.Error("the wills do not count as one backlog")
		}
		wills.WaitFor(t, slices.Repeat([]string{"status=offline"}, devices)...)
	})
}
