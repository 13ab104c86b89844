package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// stalledMessages is the number of messages that each stalled reader is offered.
const stalledMessages = 20

// spread fills and drains a backlog that is spread over many sessions, and thus over all shards.
func (m *measurement) spread(ctx context.Context) error {
	c, _ := m.queues()
	c.Publishers, c.Subscribers, c.Topics, c.Window = m.sessions, m.sessions, m.sessions, 4
	rep, err := bench.Backlog(ctx, c)
	if err != nil {
		return err
	}
	result("fill, MB/s", rep.RateIn*float64(m.size)/megabyte)
	result("drain, MB/s", rep.RateOut*float64(m.size)/megabyte)
	return complete(rep, c.Count)
}

// stalled offers messages to clients of the first node that stop reading. A healthy reader must receive its
// messages meanwhile, and so must one that connects later. The stream "firmware" must exist for that source.
func (m *measurement) stalled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.duration+silenceLimit)
	defer cancel()
	publisher, err := mqttc.Dial(ctx, m.persistent("publisher", 0))
	if err != nil {
		return err
	}
	defer publisher.Abort()
	roundTrip, err := m.healthyReader(ctx, "healthy")
	if err == nil {
		err = roundTrip()
	}
	if err == nil {
		err = m.stallReaders(ctx, publisher)
	}
	var longest time.Duration
	for end := time.Now().Add(m.duration); err == nil && time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		began := time.Now()
		err = roundTrip()
		longest = max(longest, time.Since(began))
	}
	if err != nil {
		return err
	}
	result("healthy reader's longest wait, s", longest.Seconds())
	began := time.Now()
	if roundTrip, err = m.healthyReader(ctx, "late"); err == nil {
		err = roundTrip()
	}
	result("new reader's wait, s", time.Since(began).Seconds())
	return err
}

// healthyReader connects a persistent session until ctx is done. roundTrip sends it a message and waits for that.
func (m *measurement) healthyReader(ctx context.Context, id string) (roundTrip func() error, err error) {
	received, o := make(chan struct{}, 1), m.persistent(id, 0)
	o.OnMessage = func(*mqttc.Client, *mqtt.Publish) { received <- struct{}{} }
	c, err := subscribed(ctx, o, id)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, c.Abort)
	return func() error {
		if err := publishOne(ctx, c, id, make([]byte, m.size), false); err != nil {
			return err
		}
		select {
		case <-received:
			return nil
		case <-c.Done():
			return fmt.Errorf("reader %q: %w", id, errors.Join(ctx.Err(), c.Err()))
		}
	}, nil
}

// stallReaders publishes, and connects readers that stop at their first message until ctx is done.
func (m *measurement) stallReaders(ctx context.Context, publisher *mqttc.Client) error {
	filter, stored := "firmware/#", m.source == "stream" || m.source == "retained"
	if m.source == "stream" {
		filter = "$stream/firmware@earliest"
	}
	publish := func() error {
		return eachDevice(ctx, stalledMessages, 1, func(ctx context.Context, i int) error {
			payload := make([]byte, m.size)
			_, _ = rand.Read(payload) // It cannot fail.
			return publishOne(ctx, publisher, fmt.Sprintf("firmware/%d", i), payload, m.source == "retained")
		})
	}
	if stored {
		if err := publish(); err != nil {
			return err
		}
	}
	err := eachDevice(ctx, m.sessions, m.connecting, func(setup context.Context, i int) error {
		o := m.persistent(fmt.Sprintf("stalled-%d", i), 0)
		if m.source == "clean" || stored && i%2 == 0 {
			o.Clean, o.SessionExpiry = true, 0
		}
		o.OnMessage = func(*mqttc.Client, *mqtt.Publish) { <-ctx.Done() }
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{Control: narrowLink}).DialContext(ctx, "tcp", addr)
		}
		return retry(setup, func() error {
			c, err := subscribed(setup, o, filter)
			if err == nil {
				context.AfterFunc(ctx, c.Abort)
			}
			return err
		})
	})
	if err != nil || stored {
		return err
	}
	return publish()
}

func publishOne(ctx context.Context, c *mqttc.Client, topic string, payload []byte, retain bool) error {
	ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: payload, QoS: 1, Retain: retain})
	if err == nil && ack.Code.Failed() {
		err = fmt.Errorf("the publish to %s was refused with %v", topic, ack.Code)
	}
	return err
}
