package admin_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestQueueGrantsTheQoSThatItDelivers(t *testing.T) {
	clustertest.Simulate(t, testQueueGrantsTheQoSThatItDelivers)
}

func testQueueGrantsTheQoSThatItDelivers(t *testing.T) {
	_, n := clustertest.WithGateway(t, func(*cluster.Config) {})
	filters := []mqtt.SubscribeFilter{{Filter: "t", QoS: 2}, {Filter: "$share/new/t", QoS: 2}}
	for _, in := range []view.NewQueue{
		{Name: "plain", Filter: "t"},
		{Name: "limit", Filter: "t", QueueOptions: view.QueueOptions{DeliveryLimit: 3}},
		{Name: "timeout", Filter: "t", Partitions: 3, QueueOptions: view.QueueOptions{AckTimeoutS: 3}},
	} {
		if _, err := n.DeclareQueue(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		filters = append(filters, mqtt.SubscribeFilter{Filter: "$share/" + in.Name + "/t", QoS: 2})
	}
	got, err := clustertest.Dial(t, n, "worker", true, nil).Subscribe(t.Context(), filters...)
	if want := []mqtt.ReasonCode{2, 2, 2, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("granted %v, %v, want %v", got, err, want)
	}
}
