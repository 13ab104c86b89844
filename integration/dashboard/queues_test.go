package dashboard

import (
	"net/http"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestQueues finds and retries dead letters, and looks at the lag of readers, with the jobs of browser/queues.js.
func TestQueues(t *testing.T) {
	t.Parallel()
	s := newScene(t, 0)
	n := s.cluster.Nodes[1]
	if err := n.Do(t.Context(), http.MethodPost, "/api/v1/streams", view.NewStream{Name: "orders", Filter: "orders/#"}, nil); err != nil {
		t.Fatal(err)
	}
	device.Offline(t, n, "order-archive", "$stream/orders@earliest", 1)
	s.play(t, "queues.js")
}

// TestQueueChangesAndDrops manages a queue, and follows counts of dropped messages to their clients, with the jobs of
// browser/drops.js.
func TestQueueChangesAndDrops(t *testing.T) {
	t.Parallel()
	s := emptyScene(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "settings.inbox.max_messages=3", "--set", "settings.inbox.overflow=drop_oldest",
	}})
	n2, n3 := s.cluster.Nodes[1], s.cluster.Nodes[2]
	device.Offline(t, n2, "archive", "plant/#", 1)
	kiosk := device.Connect(t, n3, "kiosk", device.Transient, device.ManualAck)
	kiosk.MustSubscribe(t, qos1("plant/#"))
	device.Connect(t, n3, "mailer", device.ManualAck).MustSubscribe(t, qos1("$share/mail/mail/#"))
	meter := device.Connect(t, n2, "meter")
	for range 10 {
		meter.MustPublish(t, "plant/1", "21.5", 1)
	}
	kiosk.Wait(t, 10)
	if err := kiosk.Disconnect(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	s.play(t, "drops.js")
}
