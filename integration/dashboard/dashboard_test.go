package dashboard

import (
	"context"
	"math"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const clientsKnob = "FLOTILLA_DASHBOARD_CLIENTS"

// TestJobs does the jobs of browser/jobs.js, one after the other on one cluster. It runs alone, because
// connecting its clients takes all the CPU.
func TestJobs(t *testing.T) {
	s := newScene(t, harness.EnvInt(t, clientsKnob, 10000))
	s.Hostile = []string{
		`odd<img src=x onerror="document.body.remove()">`,
		"odd" + strings.Repeat("W", 240),
		"-odd \u202eשלום' $(echo x) %2F?a=b&c",
		"-oddWWW $(echo x); %2F?a=b&c",
	}
	for _, text := range s.Hostile {
		d := device.Connect(t, s.cluster.Nodes[1], text, device.ManualAck)
		d.MustSubscribe(t, qos1("odd/"+text))
		retain(t, d, "odd/"+text, strings.Repeat(text, 500))
	}
	s.keptQueue(t)
	s.play(t, "jobs.js")
}

// TestCost prints how soon the page is usable, what it weighs, and what it costs the nodes.
func TestCost(t *testing.T) {
	if os.Getenv("FLOTILLA_DASHBOARD_COST") == "" {
		t.Skip("FLOTILLA_DASHBOARD_COST is not set: see make dashboard-cost")
	}
	newScene(t, harness.EnvInt(t, clientsKnob, 10000)).play(t, "cost.js")
}

// TestScreenshots lets messages flow until the charts are full, and writes pictures into a folder.
func TestScreenshots(t *testing.T) {
	if os.Getenv("FLOTILLA_SCREENSHOTS") == "" {
		t.Skip("FLOTILLA_SCREENSHOTS is not set: see make screenshots")
	}
	s := newScene(t, harness.EnvInt(t, clientsKnob, 1200))
	device.Connect(t, s.cluster.Nodes[2], "analytics").MustSubscribe(t, qos1("readings/#"))
	defer s.machines(t)()
	d := device.Connect(t, s.cluster.Nodes[1], "meter-gateway")
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		m := &mqtt.Publish{Topic: []byte("readings/power"), Payload: []byte(`{"watts": 1840}`), QoS: 1}
		for second := 0.0; ctx.Err() == nil; second++ {
			for range int(120 + 40*math.Sin(second/70) + 15*math.Sin(second/17)) {
				if _, err := d.Send(ctx, m, 0); err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
			}
			harness.Pause(ctx, time.Second)
		}
	})
	harness.Pause(ctx, time.Duration(harness.EnvInt(t, "FLOTILLA_DASHBOARD_SECONDS", 610))*time.Second)
	s.play(t, "screenshots.js")
}
