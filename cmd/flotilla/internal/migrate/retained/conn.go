package retained

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// batchSize is the most topics in one SUBSCRIBE, and the most messages in flight. It is half the default queue
// of Mosquitto and EMQX.
const batchSize = 500

// Broker is one side of a copy or a comparison.
type Broker struct {
	// Options has the URL, the version, the client ID and the credentials.
	Options mqttc.Options
	// Filters select the topics.
	Filters []string
	// Count is the number of retained messages that match the filters, if the operator knows it.
	Count *int
	// Settle is the pause after which the broker is assumed to have sent all that it will send.
	Settle time.Duration
	// Timeout limits the wait for each response, and for the broker's statistics.
	Timeout time.Duration
	// Progress gets the name of the current step and the number of messages that it has handled.
	Progress func(step string, n int)
}

// conn is a connection with a clean session.
type conn struct {
	*mqttc.Client
	broker *Broker
	wake   chan struct{} // signals a change of the fields below

	mu       sync.Mutex // also guards what the receive function of dial changes
	received int
	refusals map[uint64]string // by the token of the publish
	acked    int
}

// dial connects. It calls receive for each message with c.mu held, and counts those for which that returns true.
func (b *Broker) dial(ctx context.Context, receive func(*mqtt.Publish) bool) (*conn, error) {
	c := &conn{broker: b, wake: make(chan struct{}, 1), refusals: map[uint64]string{}}
	opt := b.Options
	opt.Clean, opt.Window, opt.ReceiveMaximum, opt.KeepAlive = true, batchSize, batchSize, time.Minute
	opt.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		c.update(func() {
			if receive(p) {
				c.received++
			}
		})
	}
	opt.OnAck = func(_ *mqttc.Client, a mqttc.Ack) {
		c.update(func() {
			c.acked++
			if a.Code.Failed() {
				detail := strings.TrimPrefix(a.Reason, a.Code.String())
				c.refusals[a.Token] = fmt.Sprintf("refused: %s (0x%02x) %s", a.Code, byte(a.Code), detail)
			}
		})
	}
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	var err error
	if c.Client, err = mqttc.Dial(ctx, opt); err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	return c, nil
}

func (c *conn) locked(fn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn()
}

func (c *conn) update(fn func()) {
	c.locked(fn)
	select {
	case c.wake <- struct{}{}:
	default: // a signal is already pending
	}
}

func (c *conn) count() (n int) {
	c.locked(func() { n = c.received })
	return n
}

// close disconnects. No callback runs afterwards.
func (c *conn) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = c.Disconnect(ctx, mqtt.Success) // the session holds nothing
}

// subscribe subscribes to each filter with the same options.
func (c *conn) subscribe(ctx context.Context, options mqtt.SubscribeFilter, filters ...string) error {
	list := make([]mqtt.SubscribeFilter, len(filters))
	for i, f := range filters {
		options.Filter = f
		list[i] = options
	}
	ctx, cancel := context.WithTimeout(ctx, c.broker.Timeout)
	defer cancel()
	codes, err := c.Subscribe(ctx, list...)
	if err != nil {
		return fmt.Errorf("subscribe to %q: %w", filters[0], err)
	}
	for i, code := range codes[:min(len(codes), len(filters))] {
		if code.Failed() {
			return fmt.Errorf("%w to %q: %s (0x%02x)", ErrDenied, filters[i], code, byte(code))
		}
	}
	return nil
}

func (c *conn) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.broker.Timeout)
	defer cancel()
	if err := c.Ping(ctx); err != nil {
		return fmt.Errorf("wait for PINGRESP: %w", err)
	}
	return nil
}

// await reports whether done, which it calls with c.mu held, became true within the limit. A nil done never does.
func (c *conn) await(ctx context.Context, limit time.Duration, done func() bool) (ok bool, err error) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		var wake <-chan struct{}
		if done != nil {
			wake = c.wake
			if c.locked(func() { ok = done() }); ok {
				return true, nil
			}
		}
		select {
		case <-wake:
		case <-timer.C:
			return false, nil
		case <-c.Done():
			return false, c.Err()
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// settle waits until done is true or the broker has stopped sending. A PINGREQ distinguishes a broker that has
// nothing left from a stalled one, and from a large message in transit. It is sent only after a pause, because
// Mosquitto drops the response if its queue is full.
func (c *conn) settle(ctx context.Context, step string, done func() bool) error {
	for {
		before := c.count()
		c.broker.Progress(step, before)
		if ok, err := c.await(ctx, c.broker.Settle, done); ok || err != nil {
			return err
		}
		if c.count() != before {
			continue
		}
		sent := time.Now()
		if err := c.ping(ctx); err != nil {
			return err
		}
		// After a stall, the response can overtake the messages.
		if _, err := c.await(ctx, min(time.Since(sent), c.broker.Settle), done); err != nil || c.count() == before {
			return err
		}
	}
}
