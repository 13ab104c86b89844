package security

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Bounds of the abuse scenario.
const (
	// linesPerSecond is what the log may take of one event.
	linesPerSecond = 20
	// memoryPerConnection is what a connection before its CONNECT may cost, and memoryAllowance what a node
	// may hold besides.
	memoryPerConnection = 64 << 10
	memoryAllowance     = 192 << 20
	// memoryPerDeaf is for a client that takes nothing: its outbox, its part of a queue whose messages are
	// shared, and garbage.
	memoryPerDeaf = 8 << 20
)

// abuse is one cluster under attack: its first node is the target, and honest clients watch.
type abuse struct {
	c         *harness.Cluster
	target    *harness.Node
	near, far *device.Witness
	size      int           // connections of the largest attack
	handshake time.Duration // what the target gives a CONNECT
	hold      time.Duration // the length of an attack that the target does not end
	connects  harness.Delays
}

func newAbuse(t testing.TB) *abuse {
	t.Helper()
	size := harness.Sized(t, "FLOTILLA_ABUSE_CONNECTIONS", 1500, 10_000)
	handshake, hold := 2*time.Second, 3*time.Second
	if harness.FullScenario() {
		handshake, hold = 10*time.Second, 30*time.Second
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--set", "limits.connect_timeout=" + handshake.String()}})
	return &abuse{
		c: c, target: c.Nodes[0], size: size, handshake: handshake, hold: hold,
		near: device.Watch(t, "near", c.Nodes[0], c.Nodes[0]), far: device.Watch(t, "far", c.Nodes[1], c.Nodes[0]),
	}
}

// attack is one kind of abuse.
type attack struct {
	name     string
	extra    int64    // the additional memory that it may cost
	counters []string // the metrics that it must raise
	run      func(context.Context, testing.TB)
}

// endure runs an attack while honest clients connect to the target, and then checks the log, the memory and the
// counters. It returns the p99 of the other clients' round trips.
func (a *abuse) endure(t testing.TB, kind attack) time.Duration {
	name, counters := kind.name, kind.counters
	before, start := a.counts(t, counters), time.Now()
	events, lines := a.target.EventCounts(), a.target.LogLines()
	resident, _ := a.target.Memory()
	a.near.Take(t, "before "+name)
	a.far.Take(t, "before "+name)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { a.newcomers(ctx, t, name) })
	kind.run(ctx, t)
	cancel()
	wg.Wait()
	took := time.Since(start)
	near, far, connects := a.near.Take(t, name), a.far.Take(t, name), a.connects.Take()
	_, peak := a.target.Memory()
	t.Logf("%v: ping-pong near %s, far %s; new clients %s; memory %d MiB before, peak %d; %d log lines",
		took.Round(time.Millisecond), near, far, connects, resident>>20, peak>>20, a.target.LogLines()-lines)
	harness.Healthy(t, a.c)
	if bound := memoryAllowance + memoryPerConnection*int64(a.size) + kind.extra; peak > bound {
		t.Errorf("the target held %d MiB at most, want at most %d", peak>>20, bound>>20)
	}
	a.quietLog(t, events, took)
	for i, v := range a.counts(t, counters) {
		if v <= before[i] {
			t.Errorf("%s did not rise", counters[i])
		}
	}
	return max(near.At(.99), far.At(.99))
}

// newcomers connects one honest client after the other until ctx ends.
func (a *abuse) newcomers(ctx context.Context, t testing.TB, name string) {
	for i := 0; ctx.Err() == nil; i++ {
		start := time.Now()
		dial, cancel := context.WithTimeout(context.Background(), harness.Patience)
		r, err := device.DialRaw(dial, a.target.MQTTAddr(), &mqtt.Connect{Version: mqtt.V311, CleanStart: true, ClientID: fmt.Sprintf("new-%d", i)}, false)
		cancel()
		if err != nil {
			t.Errorf("%s: an honest client could not connect in %v: %v", name, time.Since(start), err)
			return
		}
		a.connects.Add(time.Since(start))
		_ = r.Close()
		harness.Pause(ctx, 50*time.Millisecond)
	}
}

// counts reads sums of metrics of the target.
func (a *abuse) counts(t testing.TB, names []string) []float64 {
	t.Helper()
	m, err := a.target.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	list := make([]float64, len(names))
	for i, n := range names {
		list[i] = m.Sum(n)
	}
	return list
}

// quietLog holds the rate of each log event.
func (a *abuse) quietLog(t testing.TB, before map[string]int, took time.Duration) {
	t.Helper()
	bound := int(linesPerSecond * (took.Seconds() + 2))
	for name, n := range a.target.EventCounts() {
		if n -= before[name]; n > bound {
			t.Errorf("%d lines %s in %v, want at most %d", n, name, took.Round(time.Millisecond), bound)
		}
	}
}

// swarm opens connections with many dialers and gives each to f on a goroutine of its own. It returns when
// all have ended.
func swarm(ctx context.Context, addr string, count int, f func(i int, conn net.Conn)) (opened int64) {
	const dialers = 128
	var wg, open sync.WaitGroup
	var n atomic.Int64
	for d := range dialers {
		wg.Go(func() {
			for i := d; i < count && ctx.Err() == nil; i += dialers {
				dial, cancel := context.WithTimeout(ctx, harness.Patience)
				conn, err := new(net.Dialer).DialContext(dial, "tcp", addr)
				cancel()
				if err != nil {
					continue // the accept queue is full: the attack has done what it can
				}
				n.Add(1)
				open.Go(func() {
					defer conn.Close()
					stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
					defer stop()
					f(i, conn)
				})
			}
		})
	}
	wg.Wait()
	open.Wait()
	return n.Load()
}

// readToEnd reads until the other side closes.
func readToEnd(conn net.Conn) {
	buf := make([]byte, 512)
	for {
		if _, err := conn.Read(buf); err != nil {
			return
		}
	}
}

// trickle writes one byte a second until the other side closes or all is written.
func trickle(ctx context.Context, conn net.Conn, b []byte) {
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		readToEnd(conn)
	}()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	defer func() {
		_ = conn.Close()
		<-gone
	}()
	for i := range b {
		if _, err := conn.Write(b[i : i+1]); err != nil {
			return
		}
		select {
		case <-gone:
			return
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// limited ends an attack that the server does not end by itself.
func limited(ctx context.Context, d time.Duration, f func(ctx context.Context)) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	f(ctx)
}

func (a *abuse) attacks(t testing.TB) []attack {
	addr, size, hold := a.target.MQTTAddr(), a.size, a.hold
	const rejected = "flotilla_listener_rejected_total"
	connectBytes, err := mqtt.Append(nil, mqtt.V311, &mqtt.Connect{Version: mqtt.V311, CleanStart: true, ClientID: "a client that takes its time"})
	if err != nil {
		t.Fatal(err)
	}
	return []attack{
		{"half-open connections", 0, []string{rejected}, func(ctx context.Context, t testing.TB) {
			limited(ctx, hold, func(ctx context.Context) {
				t.Logf("%d of %d half-open connections were accepted by the kernel", swarm(ctx, addr, size, func(_ int, conn net.Conn) { readToEnd(conn) }), size)
			})
		}},
		{"one byte a second before CONNECT is complete", 0, []string{"flotilla_connect_rejected_total"}, func(ctx context.Context, _ testing.TB) {
			limited(ctx, hold, func(ctx context.Context) {
				swarm(ctx, addr, size/10, func(_ int, conn net.Conn) { trickle(ctx, conn, connectBytes) })
			})
		}},
		{"one byte a second of a PUBLISH", 0, nil, func(ctx context.Context, _ testing.TB) {
			limited(ctx, hold, func(ctx context.Context) {
				swarm(ctx, addr, size/10, func(i int, conn net.Conn) {
					b, _ := mqtt.Append(nil, mqtt.V311, &mqtt.Connect{Version: mqtt.V311, CleanStart: true, ClientID: fmt.Sprintf("slow-writer-%d", i)})
					if _, err := conn.Write(b); err == nil {
						trickle(ctx, conn, mqtt.AppendPublish(nil, mqtt.V311, &mqtt.Publish{Topic: []byte("slow/writer"), Payload: make([]byte, 100)}))
					}
				})
			})
		}},
		{"garbage on every port", 0, []string{rejected, "flotilla_connect_rejected_total"}, func(ctx context.Context, t testing.TB) {
			limited(ctx, 2*hold, func(ctx context.Context) { a.garbage(ctx, t) })
		}},
		{"declared giant lengths", 0, []string{"flotilla_connections_closed_total"}, func(ctx context.Context, _ testing.TB) {
			limited(ctx, hold, func(ctx context.Context) { a.giants(ctx, size/10) })
		}},
		{"a storm of connects", 0, []string{"flotilla_connections_opened_total"}, func(ctx context.Context, t testing.TB) {
			limited(ctx, hold, func(ctx context.Context) { a.storm(ctx, t, 2*size) })
		}},
		{"clients that never read", int64(size/50) * memoryPerDeaf, []string{"flotilla_messages_dropped_total"}, func(ctx context.Context, t testing.TB) {
			a.deafClients(ctx, t, size/50)
		}},
	}
}

// TestAbuse: whatever a stranger does to the ports of a node, its other clients go on, its memory stays
// bounded, its counters tell, and its log does not flood. The full form has 10,000 half-open connections.
func TestAbuse(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	a := newAbuse(t)
	for _, kind := range a.attacks(t) {
		t.Run(kind.name, func(t *testing.T) { a.endure(t, kind) })
	}
	harness.Wait(t, harness.Patience, "the slots of all handshakes to be free again", func(ctx context.Context) error {
		if n := a.counts(t, []string{"flotilla_listener_pending"})[0]; n > 5 {
			return fmt.Errorf("%v are taken", n)
		}
		return nil
	})
	a.c.WaitAgreement(t, harness.Patience)
}

// BenchmarkAbuse reports the p99 of other clients' round trips during each attack. The target is 100 ms.
func BenchmarkAbuse(b *testing.B) {
	harness.FullOnly(b)
	a := newAbuse(b)
	for _, kind := range a.attacks(b) {
		b.Run(kind.name, func(b *testing.B) {
			var worst time.Duration
			for b.Loop() {
				worst = max(worst, a.endure(b, kind))
			}
			harness.Report(b, "p99", worst, 100*time.Millisecond)
		})
	}
}
