package session_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestSeparateQoS0CopiesDoNotDisplaceEachOther(t *testing.T) {
	run(t, func(r *rig) {
		lim := r.nodes[0].Server.Limits()
		lim.CopyPerSubscription = "red"
		r.nodes[0].Server.SetLimits(lim)
		c, camera := r.open(mqtt.V5, "red"), r.open(mqtt.V5, "camera")
		filters := []string{"#", "a/#", "a/+", "+/b", "+/+", "+/#", "a/b/#", "+/+/#", "+/b/#", "a/+/#", "a/b"}
		for i, filter := range filters {
			c.MustSend(r.T, &mqtt.Subscribe{PacketID: 1, SubscriptionID: uint32(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: filter}}})
			expect[*mqtt.Suback](r, c)
		}
		const images = 5
		for range images {
			camera.MustSend(r.T, pub("a/b", strings.Repeat("x", 600_000), 0, 0))
			synctest.Wait()
		}
		got := 0
		for _, err := c.RecvWithin(time.Second); err == nil; _, err = c.RecvWithin(time.Second) {
			got++
		}
		if got == 0 || got%len(filters) != 0 || got == images*len(filters) {
			r.Fatalf("a client that read late got %d copies, want all %d of only the first images", got, len(filters))
		}
	})
}
