package limits

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
)

const (
	wakeTarget = 1500 // per second
	// wakeWorkers is how many devices wake at a time.
	wakeWorkers = 200
)

// BenchmarkEmptyWakeRate measures how many wakes without messages three nodes commit per second, for
// FLOTILLA_WAKE_SECONDS. FLOTILLA_SLEEPERS is the number of devices.
func BenchmarkEmptyWakeRate(b *testing.B) {
	harness.FullOnly(b)
	for b.Loop() {
		rate := emptyWakeRate(b)
		b.ReportMetric(rate, "wakes/s")
		if rate < wakeTarget {
			b.Errorf("%.0f empty wakes per second, want at least %d", rate, wakeTarget)
		}
	}
}

func emptyWakeRate(t testing.TB) float64 {
	period := time.Duration(harness.EnvInt(t, "FLOTILLA_WAKE_SECONDS", 20)) * time.Second
	count := harness.EnvInt(t, "FLOTILLA_SLEEPERS", 10_000)
	addrs := startGateways(t, 3)
	workers := min(wakeWorkers, count)
	devices := make([][]*snclient.Client, workers)
	harness.Together(t, workers, func(w int) error {
		for i := w; i < count; i += workers {
			d := snclient.New(nil, snclient.Options{ClientID: fmt.Sprint("meter-", i), Retries: 30, ReadBuffer: 256})
			t.Cleanup(d.Close)
			devices[w] = append(devices[w], d)
			err := atGateway(d, addrs[i%len(addrs)], func() error { return subscribeAndSleep(t.Context(), d, i) })
			if err != nil {
				return fmt.Errorf("device %d: %w", i, err)
			}
		}
		return nil
	})

	var wakes atomic.Int64
	var delays harness.Delays
	start := time.Now()
	harness.Together(t, workers, func(w int) error {
		for i := 0; time.Since(start) < period; i++ {
			d, begun := devices[w][i%len(devices[w])], time.Now()
			if err := atGateway(d, addrs[(w+i)%len(addrs)], func() error { return d.Wake(t.Context()) }); err != nil {
				return fmt.Errorf("wake: %w", err)
			}
			delays.Add(time.Since(begun))
			wakes.Add(1)
		}
		return nil
	})
	rate := float64(wakes.Load()) / time.Since(start).Seconds()
	t.Logf("%d devices: %.0f empty wakes per second, target %d; %v", count, rate, wakeTarget, delays.Take())
	return rate
}

// startGateways starts a cluster, and returns the addresses of its MQTT-SN listeners.
func startGateways(t testing.TB, nodes int) (addrs []string) {
	o := harness.Options{Nodes: nodes}
	for range nodes {
		port, err := harness.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		addr, file := fmt.Sprint("127.0.0.1:", port), filepath.Join(t.TempDir(), "flotilla.yaml")
		config := fmt.Appendf(nil, "listeners: [{name: sn, addr: %q, protocol: mqtt-sn}]\n", addr)
		if err := os.WriteFile(file, config, 0o600); err != nil {
			t.Fatal(err)
		}
		addrs, o.NodeFlags = append(addrs, addr), append(o.NodeFlags, []string{"--config", file})
	}
	harness.Start(t, o).WaitHealthy(t, harness.Patience)
	return addrs
}

// atGateway runs fn with a new socket, as a device does whose NAT binding has expired.
func atGateway(d *snclient.Client, addr string, fn func() error) error {
	conn, err := net.Dial("udp", addr)
	if err != nil {
		return err
	}
	d.Use(conn)
	defer d.Use(nil)
	return fn()
}

func subscribeAndSleep(ctx context.Context, d *snclient.Client, i int) error {
	if err := d.Connect(ctx); err != nil {
		return err
	}
	if _, err := d.Subscribe(ctx, fmt.Sprint("command/", i), 1); err != nil {
		return err
	}
	return d.Sleep(ctx, time.Hour)
}
