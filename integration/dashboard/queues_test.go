package dashboard

import (
	"net/http"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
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
