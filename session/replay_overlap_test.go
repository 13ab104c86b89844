package session_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Clients such as Node-RED dispatch by Subscription Identifier, so a copy for another subscription is no substitute.
func TestOverlappingFiltersEachGetTheRetainedMessages_v5_MQTT_3_3_1_9(t *testing.T) {
	filters := []string{"#", "a/#", "a/+", "+/+", "+/#", "+/+/#", "a/+/#"}
	for _, tc := range []struct {
		topics     int
		receiveMax uint16
	}{{1, 0}, {40, 2}, {300, 0}} {
		run(t, func(r *rig) {
			for i := range tc.topics {
				r.cl.Publish(retain(fmt.Sprint("a/", i), "x", 1))
			}
			c, _ := r.durableMax(mqtt.V5, "c", tc.receiveMax)
			var packets []mqtt.Packet
			for i, filter := range filters {
				packets = append(packets, &mqtt.Subscribe{
					PacketID: uint16(i + 1), SubscriptionID: uint32(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 1}},
				})
			}
			c.MustSend(r.T, packets...)
			got, total := map[string]bool{}, 0
			// The pause is shorter than the time for which the pump awaits a copy that never arrives.
			for p, err := c.RecvWithin(time.Second / 2); err == nil; p, err = c.RecvWithin(time.Second / 2) {
				if m, ok := p.(*mqtt.Publish); ok {
					got[fmt.Sprint(string(m.Topic), m.SubscriptionIDs)], total = true, total+1
					c.MustSend(r.T, &mqtt.Puback{PacketID: m.PacketID})
				}
			}
			if want := tc.topics * len(filters); len(got) != want || total != want {
				r.Errorf("%+v: got %d copies, %d of them different, want %d", tc, total, len(got), want)
			}
		})
	}
}
