package gateway_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestDropsWithoutARecordOfTheirMessageNameAClient(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Session.DropDenied, cfg.Drain.LBDelay = true, 0
		n, _ := clustertest.StartCounted(t, cfg)
		rule := view.NewRule{Rule: view.Rule{Deny: "all", Topics: []string{"secret/#"}}, RuleOptions: view.RuleOptions{Default: "allow"}}
		if _, err := n.Access.AddRule(t.Context(), rule, nil); err != nil {
			t.Fatal(err)
		}
		mute := dialOptions(t, n, mqttc.Options{ClientID: "mute", Clean: true, ManualAck: true})
		clustertest.Subscribe(t, mute, "open", 1)
		old := dialOptions(t, n, mqttc.Options{ClientID: "old", Clean: true, Version: mqtt.V311})
		for _, topic := range []string{"open", "open", "secret/a"} {
			clustertest.Publish(t, old, topic, "x", 1)
		}
		journals{n}.expect(t, "open", "published old", "published old", "delivered mute", "delivered mute")
		mute.Abort()
		want := []string{"2 client mute session_ended", "1 unrouted old publish_denied"}
		clustertest.WaitFor(t, 30*time.Second, fmt.Sprintf("the drops %q", want), func() string {
			h, err := n.Timeline.DropHistory(t.Context(), view.DropFilter{})
			var got []string
			for _, d := range h.Drops {
				got = append(got, fmt.Sprint(d.Count, " ", d.LostBy, " ", d.Client, d.Publisher, " ", d.Reason))
			}
			if slices.Equal(got, want) {
				return ""
			}
			return fmt.Sprintf("got %q, %v", got, err)
		})
	})
}
