package reconnect

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// workers consume the telemetry with persistent sessions, by default through one shared subscription.
type workers struct {
	*scenario
	idPrefix []byte // tells the topics of this run from those of others
	start    time.Time
	cancel   context.CancelFunc
	running  sync.WaitGroup

	delivered, duplicates atomic.Int64

	mu       sync.Mutex
	seen     map[uint64]uint64 // a sparse bit set of payload headers
	drops    []workerDrop
	arrivals []arrival // only with Config.Load
}

type workerDrop struct {
	at     time.Time
	broker int
}

func startWorkers(ctx context.Context, s *scenario) (*workers, error) {
	w := &workers{scenario: s, start: time.Now(), idPrefix: []byte("/" + s.Prefix + "-"), seen: map[uint64]uint64{}}
	ctx, w.cancel = context.WithCancel(ctx)
	for n := range s.Workers {
		c, err := w.join(ctx, n, n)
		if err != nil {
			w.stop()
			return nil, fmt.Errorf("worker %d: %w", n, err)
		}
		w.running.Go(func() { w.run(ctx, n, c) })
	}
	return w, nil
}

func (w *workers) filter(n int) string {
	if w.NoShare {
		return w.telemetryPrefix(n) + "#"
	}
	return "$share/" + w.Prefix + "/telemetry/#"
}

func (w *workers) join(ctx context.Context, n, broker int) (*mqttc.Client, error) {
	opt := w.options(fmt.Sprintf("%s-w%d", w.Prefix, n), 0, broker)
	opt.Clean, opt.SessionExpiry, opt.OnMessage = false, sessionExpiry, w.onMessage
	return w.connect(ctx, opt, w.filter(n))
}

func (w *workers) run(ctx context.Context, n int, c *mqttc.Client) {
	for broker := n; ; {
		select {
		case <-ctx.Done():
			w.leave(ctx, n, c)
			return
		case <-c.Done():
		}
		_ = c.Close()
		w.mu.Lock()
		w.drops = append(w.drops, workerDrop{time.Now(), broker % len(w.URLs)})
		w.mu.Unlock()
		for c = nil; c == nil; {
			if !sleep(ctx, time.Second) {
				return
			}
			broker = w.otherBroker(broker)
			c, _ = w.join(ctx, n, broker) // The loop retries.
		}
	}
}

// leave unsubscribes, so that the broker does not queue the telemetry of later runs for this worker.
func (w *workers) leave(ctx context.Context, n int, c *mqttc.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_, _ = c.Unsubscribe(ctx, w.filter(n)) // If this fails, the subscription expires with the session.
	disconnect(ctx, c)
}

func (w *workers) onMessage(_ *mqttc.Client, p *mqtt.Publish) {
	if len(p.Payload) < headerSize || !bytes.Contains(p.Topic, w.idPrefix) {
		return
	}
	key := binary.BigEndian.Uint64(p.Payload)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hasLocked(key) {
		w.duplicates.Add(1)
		return
	}
	w.seen[key/64] |= 1 << (key % 64)
	w.delivered.Add(1)
	if w.Load > 0 {
		w.arrivals = append(w.arrivals, arrival{key, time.Since(w.start)})
	}
}

func (w *workers) hasLocked(key uint64) bool { return w.seen[key/64]&(1<<(key%64)) != 0 }

// missing counts the acknowledged messages that no worker has received.
func (w *workers) missing(acks []ack) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range acks {
		if !w.hasLocked(a.key()) {
			n++
		}
	}
	return n
}

// disconnects returns the lost connections of the workers, with times that count from start.
func (w *workers) disconnects(start time.Time) (changes []change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, drop := range w.drops {
		changes = append(changes, change{At: drop.at.Sub(start), Broker: drop.broker})
	}
	return changes
}

func (w *workers) stop() {
	w.cancel()
	w.running.Wait()
}
