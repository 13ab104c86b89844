package dashboard

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestIncidents investigates a noisy, a stuck and a vanished client with the jobs of browser/incidents.js. With
// FLOTILLA_SCREENSHOTS, it writes a picture of each page into that directory.
func TestIncidents(t *testing.T) {
	t.Parallel()
	s := newScene(t, 3)
	const vanished = "odd<img src=x onerror=\"document.body.remove()\">\u202e/1"
	s.Hostile = []string{vanished}
	d := device.Connect(t, s.cluster.Nodes[1], vanished, device.Transient)
	for _, topic := range []string{"readings/1", "nobody/" + vanished} {
		if _, err := d.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Disconnect(t.Context(), 0); err != nil {
		t.Fatal(err)
	}

	noisy := device.Connect(t, s.cluster.Nodes[0], "chatterbox")
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		m := &mqtt.Publish{Topic: []byte("debug/chatter"), Payload: []byte("still here")}
		for ; ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
			for range 10 {
				if _, err := noisy.Send(ctx, m, 0); err != nil {
					return // the last job kills a node, which may close this connection
				}
			}
		}
	})
	s.play(t, "incidents.js")
}
