package dashboard

import (
	"context"
	"fmt"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestExplorer uses the Topics page with browser/explorer.js.
func TestExplorer(t *testing.T) {
	t.Parallel()
	s := newScene(t, 0)
	defer s.machines(t)()
	s.play(t, "explorer.js")
}

// repeat calls send at an interval with the numbers from 0, until stop is called.
func repeat(t *testing.T, every time.Duration, send func(ctx context.Context, turn int) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for turn, began := 0, time.Now(); ctx.Err() == nil; turn++ {
			if err := send(ctx, turn); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
			harness.Pause(ctx, time.Until(began.Add(time.Duration(turn+1)*every)))
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// machines publishes the readings of some presses to the third node, and retains the state of a lamp.
func (s *scene) machines(t *testing.T) (stop func()) {
	d := device.Connect(t, s.cluster.Nodes[2], "press-gateway")
	retain(t, d, "hall/lamp/RGB", `{"r": 255, "g": 180, "b": 40}`)
	return repeat(t, 100*time.Millisecond, func(ctx context.Context, turn int) error {
		at := float64(turn)
		reading := fmt.Appendf(nil, `{"bar":%.1f,"motor":{"rpm":%.0f,"tilt":%.2f},"serial":9007199254740993,"state":"running"}`,
			182+6*math.Sin(at/40)+math.Sin(at/7), 1450+30*math.Sin(at/25), -2+math.Sin(at/30))
		_, err := d.Send(ctx, &mqtt.Publish{Topic: fmt.Appendf(nil, "hall/press-%d/status", turn%3+1), Payload: reading}, 0)
		return err
	})
}

// TestExplorerCost prints what the Topics page costs with 100,000 topics below one level and 5,000 messages a second.
// The topics are retained too, but those that are searched for are never published again.
func TestExplorerCost(t *testing.T) {
	if os.Getenv("FLOTILLA_DASHBOARD_COST") == "" {
		t.Skip("FLOTILLA_DASHBOARD_COST is not set: see make dashboard-cost")
	}
	const topics, perSecond, turnsPerSecond = 100_000, 5000, 20
	s := emptyScene(t, harness.Options{Nodes: 3})
	var devices []*device.Device
	for i, n := range s.cluster.Nodes {
		devices = append(devices, device.Connect(t, n, fmt.Sprint("fleet-", i)))
	}
	send := func(ctx context.Context, i int, stored bool) error {
		m := &mqtt.Publish{
			Topic: fmt.Appendf(nil, "fleet/device-%d", i%topics), Retain: stored,
			Payload: fmt.Appendf(nil, `{"celsius":%.1f,"battery":87,"sequence":%d,"state":"running"}`, 20+5*math.Sin(float64(i)), i),
		}
		if stored {
			m.QoS = 1
		}
		_, err := devices[i%len(devices)].Send(ctx, m, 0)
		return err
	}
	for i := range topics {
		if err := send(t.Context(), i, true); err != nil {
			t.Fatal(err)
		}
	}
	for i, d := range devices {
		retain(t, d, fmt.Sprintf("yard/lamp-%d/RGB", i), "ffb428")
	}
	var sent atomic.Int64
	began := time.Now()
	defer repeat(t, time.Second/turnsPerSecond, func(ctx context.Context, _ int) (err error) {
		for n := 0; n < perSecond/turnsPerSecond && err == nil; n++ {
			err = send(ctx, int(sent.Add(1)), false)
		}
		return err
	})()
	s.play(t, "explorer-cost.js")
	t.Logf("published %.0f messages a second", float64(sent.Load())/time.Since(began).Seconds())
}
