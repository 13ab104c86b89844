package gateway_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Only QoS 0 is dropped: the publisher of a higher QoS gets no acknowledgement, and sends it again.
func TestPublishWithoutALeaseHasOneOutcome(t *testing.T) {
	clustertest.Simulate(t, testPublishWithoutALeaseHasOneOutcome)
}

func testPublishWithoutALeaseHasOneOutcome(t *testing.T) {
	n, reg := clustertest.StartCounted(t, clustertest.MemberConfig(t, "n1"))
	clustertest.WaitReady(t, n)
	clustertest.Stop(t, n)
	before := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "no_leader")
	for qos := range byte(3) {
		var got []session.Outcome
		n.Gateway.Publish(t.Context(), "", &command.Message{Topic: []byte("t"), QoS: qos}, func(o session.Outcome) { got = append(got, o) })
		if len(got) != 1 || got[0].Err == nil {
			t.Errorf("QoS %d: outcomes %+v, want one error", qos, got)
		}
		if dropped := clustertest.Counter(t, reg, "flotilla_messages_dropped_total", "no_leader") - before; dropped != 1 {
			t.Errorf("after QoS %d: %v dropped, want 1", qos, dropped)
		}
	}
}
