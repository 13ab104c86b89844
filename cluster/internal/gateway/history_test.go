package gateway_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// lackOfFate returns "" if the newest message on a topic has a certain outcome whose description contains want.
func lackOfFate(t *testing.T, n *cluster.Node, topic, want string) string {
	t.Helper()
	h, err := n.Timeline.MessageHistory(t.Context(), view.HistoryFilter{Topic: topic, Order: view.OrderNewest})
	if err == nil && len(h.Messages) > 0 && len(h.Gaps) == 0 { // the time before the cluster existed is no gap
		if m := h.Messages[0]; !m.Uncertain && m.Queues != nil && strings.Contains(fmt.Sprint(*m.Queues, " ", m.Outcome, ": ", m.Cause), want) {
			return ""
		}
	}
	return fmt.Sprintf("got %+v, error %v", h, err)
}

func TestHistoryRecordsWhatItNeeds(t *testing.T) {
	clustertest.Simulate(t, testHistoryRecordsWhatItNeeds)
}

func testHistoryRecordsWhatItNeeds(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Drain.LBDelay = 0 })
	pub := dialOptions(t, store, mqttc.Options{ClientID: "pub", SessionExpiry: 600})

	// The gateway has no replica, so the name of the shared subscription travels with the fetched page.
	clustertest.Subscribe(t, subscriber(t, gateway, "worker", "$share/g/jobs/#", false), "jobs/#", 2)
	for qos, outcome := range []string{"delivered", "acknowledged", "acknowledged"} {
		topic := fmt.Sprint("jobs/", qos)
		clustertest.Publish(t, pub, topic, "x", byte(qos))
		clustertest.WaitFor(t, 30*time.Second, "the outcome of "+topic, func() string {
			return lackOfFate(t, store, topic, "2 "+outcome+": Delivered to worker, worker of $share/g/jobs/#")
		})
	}

	valve := dialOptions(t, store, mqttc.Options{ClientID: "valve", SessionExpiry: 600})
	clustertest.Subscribe(t, valve, "cmd", 0)
	if err := valve.WriteBytes([]byte("\xe0\x09\x95\x07\x1f\x00\x04tiny")); err != nil {
		t.Fatal(err)
	}
	journals{store}.expectClient(t, "valve", journal.Disconnected, `reason string "tiny"`)
	clustertest.WaitFor(t, 30*time.Second, "a disconnect that is a problem", func() string {
		h, err := store.Timeline.ClientHistory(t.Context(), view.HistoryFilter{Client: "valve"})
		for _, r := range h.Records {
			if r.Kind == "disconnected" && r.Problem && strings.Contains(r.Text, "0x95") {
				return ""
			}
		}
		return fmt.Sprintf("got %+v, error %v", h, err)
	})
	clustertest.WaitFor(t, 30*time.Second, "an offline subscriber", func() string {
		clustertest.Publish(t, pub, "cmd", "x", 1)
		return lackOfFate(t, store, "cmd", "0 no_subscriber: The matching subscribers were offline")
	})
	clustertest.WaitFor(t, 30*time.Second, "a topic without subscriptions", func() string {
		clustertest.Publish(t, pub, "nobody", "x", 1)
		return lackOfFate(t, store, "nobody", "0 no_subscriber: No subscription matched")
	})
	remote := dialOptions(t, gateway, mqttc.Options{ClientID: "remote"})
	clustertest.WaitFor(t, 30*time.Second, "no claim from a node without replicas", func() string {
		clustertest.Publish(t, remote, "cmd", "x", 1)
		return lackOfFate(t, store, "cmd", "It is unknown whether an offline session")
	})
}
