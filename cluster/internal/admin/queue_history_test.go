package admin_test

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestHistoryFollowsTheAnswersToAJob(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		store, n := clustertest.WithGateway(t, func(*cluster.Config) {})
		declareExplicit(t, n, "q", "t/#", view.QueueOptions{AckTimeoutS: 20, RetryDelayS: 3600, DeliveryLimit: 2})
		w := newAnsweringWorker(t, n, "$share/q/t/#", mqttc.Options{ClientID: "w", Clean: true})
		pub := clustertest.Dial(t, store, "pub", true, nil)
		submit := func(name string) answeredJob {
			clustertest.Publish(t, pub, "t/"+name, name, 1)
			return w.take(name)
		}
		expect := func(name, pattern string) {
			t.Helper()
			clustertest.WaitFor(t, time.Minute, name+" to read "+pattern, func() string {
				h, err := n.Timeline.MessageHistory(t.Context(), view.HistoryFilter{Topic: "t/" + name})
				if m := h.Messages; len(m) == 1 && !m[0].Uncertain && regexp.MustCompile(pattern).MatchString(m[0].Outcome+": "+m[0].Cause) {
					return ""
				}
				return fmt.Sprintf("got %+v, error %v", h, err)
			})
		}

		w.answer(submit("bad"), "reject no tariff", 1, mqtt.Success)
		expect("bad", `^dead_letter: .* w of \$share/q/t/# at \S+ \(rejected: "no tariff"\)`)
		if _, err := n.RetryDeadLetters(t.Context(), "q", "t/#", ""); err != nil {
			t.Fatal(err)
		}
		again := w.take("bad")
		expect("bad", "^unanswered: ")
		w.answer(again, "done", 0, mqtt.Success)
		expect("bad", "^acknowledged: .* answered done")

		w.answer(submit("flaky"), "retry 1s", 1, mqtt.Success)
		w.answer(w.take("flaky"), "retry", 1, mqtt.Success)
		expect("flaky", `^dead_letter: .*\(delivery_limit\)`)

		late := submit("late")
		expect("late", "^retrying: .* before the timeout")
		w.answer(late, "done", 1, mqtt.NoMatchingSubscribers)
		submit("crash")
		_ = w.Close()
		expect("crash", "^retrying: .* lost its connection")
		expect("late", "^retrying: ")
	})
}
