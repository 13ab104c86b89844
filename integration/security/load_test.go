package security

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// load is clients of the user staff that send each other messages with QoS 1, at a fixed rate in all. The
// clients that can send take over the part of those whose node is away.
type load struct {
	nodes   []*harness.Node
	clients []atomic.Pointer[mqttc.Client]
	began   time.Time
	stop    func()

	sent, delivered, broken atomic.Int64
	took                    harness.Delays // from the publish to its delivery

	mu      sync.Mutex
	longest []time.Duration // of the deliveries in each second since began
}

// loadWindow is below the Receive Maximum of a node, so that no Send waits.
const loadWindow = 60

func startLoad(t testing.TB, nodes []*harness.Node, password string, clients, rate int) *load {
	l := &load{nodes: nodes, clients: make([]atomic.Pointer[mqttc.Client], clients), began: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(l.stop)
	for i := range clients {
		wg.Go(func() { l.keep(ctx, t, i, password) })
	}
	l.awaitClients(t)
	wg.Go(func() { l.pace(ctx, rate) })
	return l
}

func (l *load) awaitClients(t testing.TB) {
	harness.Wait(t, harness.Patience, "all clients of the load", func(context.Context) error {
		return testkit.True(len(l.present(nil)) == len(l.clients))
	})
}

// keep connects one client whenever it has no connection.
func (l *load) keep(ctx context.Context, t testing.TB, i int, password string) {
	o := mqttc.Options{
		URL: l.nodes[i%len(l.nodes)].MQTTAddr(), ClientID: fmt.Sprint("load-", i), Clean: true,
		Username: "staff", Password: []byte(password),
		OnMessage: l.arrived,
	}
	for ctx.Err() == nil {
		harness.Pause(ctx, rand.N(500*time.Millisecond))
		c, err := mqttc.Dial(ctx, o)
		if _, refused := errors.AsType[*mqttc.RefusedError](err); refused {
			t.Errorf("%s has all rights: %v", o.ClientID, err)
		}
		if err != nil {
			continue
		}
		codes, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: fmt.Sprint("load/", i), QoS: 1})
		if err == nil && !codes[0].Failed() {
			l.clients[i].Store(c)
			select {
			case <-c.Done():
				l.broken.Add(1)
			case <-ctx.Done():
			}
			l.clients[i].Store(nil)
		}
		_ = c.Close()
	}
}

func (l *load) arrived(_ *mqttc.Client, m *mqtt.Publish) {
	now := time.Since(l.began)
	second, took := int(now.Seconds()), now-time.Duration(binary.BigEndian.Uint64(m.Payload))
	l.delivered.Add(1)
	l.took.Add(took)
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.longest) <= second {
		l.longest = append(l.longest, 0)
	}
	l.longest[second] = max(l.longest[second], took.Round(time.Millisecond))
}

// present appends the clients that are subscribed on a node that runs.
func (l *load) present(all []int) []int {
	for first, n := range l.nodes {
		if n.Paused() {
			continue
		}
		for i := first; i < len(l.clients); i += len(l.nodes) {
			if l.clients[i].Load() != nil {
				all = append(all, i)
			}
		}
	}
	return all
}

// pace sends what is due by the clock. It makes up for a second at most, so a longer stall lowers the rate.
func (l *load) pace(ctx context.Context, rate int) {
	began, done := time.Now(), 0
	var present []int // used again: the garbage collections of this process delay its clients
	for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
		due := int(time.Since(began).Seconds() * float64(rate))
		present = l.present(present[:0])
		done = max(done, due-rate)
		for tries := len(present); done < due && tries > 0; tries-- {
			if l.send(ctx, present[rand.N(len(present))], present[rand.N(len(present))]) {
				l.sent.Add(1)
				done++
			}
		}
	}
}

func (l *load) send(ctx context.Context, from, to int) bool {
	c := l.clients[from].Load()
	if c == nil || c.Session().Len() >= loadWindow {
		return false
	}
	now := binary.BigEndian.AppendUint64(nil, uint64(time.Since(l.began)))
	_, err := c.Send(ctx, &mqtt.Publish{Topic: fmt.Append(nil, "load/", to), Payload: now, QoS: 1}, 0)
	return err == nil
}

// figures are what a load did in one phase of a test.
type figures struct {
	offered, delivered float64 // a second
	broken             int64
	took               harness.Quantiles
	longest            []time.Duration
}

func (f figures) String() string {
	return fmt.Sprintf("%.0f messages/s offered, %.0f/s delivered (%v), %d connections ended, load %.1f",
		f.offered, f.delivered, f.took, f.broken, harness.Load())
}

func (l *load) during(phase func()) figures {
	began, sent, delivered, broken := time.Now(), l.sent.Load(), l.delivered.Load(), l.broken.Load()
	l.took.Take()
	phase()
	seconds := time.Since(began).Seconds()
	l.mu.Lock()
	defer l.mu.Unlock()
	first := min(int(began.Sub(l.began).Seconds()), len(l.longest))
	return figures{
		float64(l.sent.Load()-sent) / seconds, float64(l.delivered.Load()-delivered) / seconds,
		l.broken.Load() - broken, l.took.Take(), slices.Clone(l.longest[first:]),
	}
}
