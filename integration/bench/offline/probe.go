package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// shards is the default number of shards of a Flotilla cluster.
	shards = 8
	// baselineTime is how long the probe runs without the load.
	baselineTime = 5 * time.Second
)

// probe is the unrelated client. It publishes to one persistent subscriber in each shard in turn. It does not
// wait for a PUBACK before the next message, so a stall weighs in the percentiles as long as it lasts.
type probe struct {
	publisher *mqttc.Client
	clients   []*mqttc.Client
	topics    []string
	interval  time.Duration
	began     time.Time

	mu sync.Mutex
	// Under mu:
	waits   []time.Duration
	refused int
}

// openProbe connects the clients, lets the nodes settle, and prints the latency without the load.
func (m *measurement) openProbe(ctx context.Context, perSecond int) (*probe, error) {
	p := &probe{interval: time.Second / time.Duration(perSecond), began: time.Now()}
	err := p.connect(ctx, m)
	if err == nil {
		_, err = m.settle()
	}
	if err == nil {
		stop := p.start(ctx)
		time.Sleep(baselineTime)
		err = stop()
	}
	if err != nil {
		p.close()
		return nil, err
	}
	p.printLatency("without the load")
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits = nil
	return p, nil
}

func (p *probe) connect(ctx context.Context, m *measurement) (err error) {
	for n := 0; len(p.topics) < shards; n++ {
		id := fmt.Sprintf("unrelated-%d", n)
		if int(router.Slot("", id))*shards/router.Slots != len(p.topics) {
			continue
		}
		c, err := subscribed(ctx, m.persistent(id, len(p.topics)), id)
		if err != nil {
			return err
		}
		p.clients, p.topics = append(p.clients, c), append(p.topics, id)
	}
	p.publisher, err = mqttc.Dial(ctx, mqttc.Options{
		URL: m.urls[0], Version: m.version, ClientID: "unrelated", Clean: true, Window: 60_000, OnAck: p.onAck,
	})
	if err == nil {
		p.clients = append(p.clients, p.publisher)
	}
	return err
}

func (p *probe) close() {
	for _, c := range p.clients {
		_ = c.Close() // It cannot fail.
	}
}

func (p *probe) onAck(_ *mqttc.Client, a mqttc.Ack) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits = append(p.waits, time.Since(p.began)-time.Duration(a.Token))
	if a.Code.Failed() {
		p.refused++
	}
}

func (p *probe) samples() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waits)
}

// start publishes until stop is called. Stop waits for the outstanding PUBACKs, and is idempotent.
func (p *probe) start(ctx context.Context) (stop func() error) {
	done, failed := make(chan struct{}), make(chan error, 1)
	go func() { failed <- p.publish(ctx, done) }()
	return sync.OnceValue(func() error {
		close(done)
		if err := <-failed; err != nil {
			return fmt.Errorf("unrelated client: %w", err)
		}
		return nil
	})
}

func (p *probe) publish(ctx context.Context, done <-chan struct{}) error {
	tick := time.NewTicker(p.interval)
	defer tick.Stop()
	for sent := p.samples() + 1; ; sent++ {
		message := &mqtt.Publish{Topic: []byte(p.topics[sent%shards]), Payload: []byte("probe"), QoS: 1}
		if _, err := p.publisher.Send(ctx, message, uint64(time.Since(p.began))); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-done:
			return p.awaitAcks(sent)
		}
	}
}

func (p *probe) awaitAcks(sent int) error {
	for p.samples() < sent {
		if err := p.publisher.Err(); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refused > 0 {
		return fmt.Errorf("%d messages were refused", p.refused)
	}
	return nil
}

func (p *probe) printLatency(when string) {
	p.mu.Lock()
	waits := slices.Sorted(slices.Values(p.waits))
	p.mu.Unlock()
	title := "unrelated client " + when
	result(title+": p99, ms", 1000*waits[(len(waits)*99+99)/100-1].Seconds())
	result(title+": longest wait, ms", 1000*waits[len(waits)-1].Seconds())
	result(title+": samples", float64(len(waits)))
}
