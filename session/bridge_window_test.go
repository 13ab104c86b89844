package session_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestBridgeGetsTwentyQoS2Messages(t *testing.T) {
	for name, tc := range map[string]struct {
		version mqtt.Version
		connect mqtt.Connect
		qos     byte
		want    int
	}{
		"flag":      {mqtt.V31, mqtt.Connect{ClientID: "edge", Bridge: true}, 2, 20},
		"will":      {mqtt.V311, mqtt.Connect{ClientID: "edge", Will: stateOf("edge")}, 2, 20},
		"setting":   {mqtt.V311, mqtt.Connect{ClientID: "listed"}, 2, 20},
		"QoS 1":     {mqtt.V311, mqtt.Connect{ClientID: "edge", Bridge: true}, 1, 22},
		"MQTT 5":    {mqtt.V5, mqtt.Connect{ClientID: "edge", Will: stateOf("edge")}, 2, 22},
		"no bridge": {mqtt.V311, mqtt.Connect{ClientID: "edge"}, 2, 22},
	} {
		for _, tc.connect.CleanStart = range []bool{false, true} {
			t.Run(fmt.Sprint(name, " clean=", tc.connect.CleanStart), func(t *testing.T) {
				run(t, func(r *rig) {
					lim := r.nodes[0].Server.Limits()
					lim.BridgeClients = "listed"
					r.nodes[0].Server.SetLimits(lim)
					edge, source := r.dial(tc.version), r.open(mqtt.V5, "source")
					edge.Connect(r.T, &tc.connect)
					edge.Subscribe(r.T, tc.qos, "t")
					for i := range uint16(22) {
						if i == 20 { // mosquitto would discard QoS 1 too
							source.MustSend(r.T, pub("t", "x", 1, i+1))
						} else {
							source.MustSend(r.T, pub("t", "x", 2, i+1))
							expect[*mqtt.Pubrec](r, source)
							source.MustSend(r.T, &mqtt.Pubrel{PacketID: i + 1})
						}
						source.MustRecv(r.T)
					}
					var pid uint16
					for range tc.want {
						pid = edge.ExpectPublish(r.T, "t", "x").PacketID
					}
					if tc.want == 22 {
						return
					}
					edge.MustSend(r.T, &mqtt.Pubrec{PacketID: pid})
					expect[*mqtt.Pubrel](r, edge)
					edge.ExpectNothing(r.T, time.Second)
					edge.MustSend(r.T, &mqtt.Pubcomp{PacketID: pid})
					edge.ExpectPublish(r.T, "t", "x")
					edge.ExpectPublish(r.T, "t", "x")
				})
			})
		}
	}
}

func TestBridgeWithoutSessionExpiryGetsAHint(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		run(t, func(r *rig) {
			r.bridge(v, "edge").Close()
			hinted := func(tenant string) bool {
				hints := r.nodes[0].Server.Hints(command.SessionKey{Tenant: tenant, ClientID: "edge"})
				return strings.Contains(fmt.Sprint(hints), "mqttv311")
			}
			if time.Sleep(time.Minute); hinted("") != (v == mqtt.V5) || hinted("other") {
				r.Errorf("hint in its tenant: %v, in another: %v", hinted(""), hinted("other"))
			}
			if time.Sleep(time.Hour); hinted("") {
				r.Error("the hint did not expire")
			}
		})
	})
}
