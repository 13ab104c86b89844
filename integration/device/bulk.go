package device

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Bulk publishes from 0 to count-1 to a topic, pipelined, and returns when all are acknowledged. The payload
// is the number and filling.
func Bulk(t testing.TB, n *harness.Node, id, topic string, count, size int) error {
	var refused atomic.Int64
	var acked atomic.Int64
	all := make(chan struct{})
	var once sync.Once
	c, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: "mqtt://" + n.MQTTAddr(), ClientID: id, Clean: true, KeepAlive: time.Minute,
		OnAck: func(_ *mqttc.Client, a mqttc.Ack) {
			if a.Code >= 0x80 {
				refused.Add(1)
			}
			if acked.Add(1) == int64(count) {
				once.Do(func() { close(all) })
			}
		},
	})
	if err != nil {
		return err
	}
	defer c.Close()
	payload := make([]byte, size)
	for i := range count {
		binary.BigEndian.PutUint64(payload, uint64(i))
		if _, err := c.Send(t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: payload, QoS: 1}, uint64(i)); err != nil {
			return fmt.Errorf("%s: message %d of %d: %w", id, i, count, err)
		}
	}
	select {
	case <-all:
	case <-c.Done():
		return fmt.Errorf("%s: %d of %d acknowledged: %w", id, acked.Load(), count, c.Err())
	case <-time.After(time.Minute):
		return fmt.Errorf("%s: %d of %d acknowledged after a minute of waiting", id, acked.Load(), count)
	}
	if n := refused.Load(); n > 0 {
		return fmt.Errorf("%s: %d of %d refused", id, n, count)
	}
	return nil
}

// Counter receives numbered messages and checks that each comes for the first time in order.
type Counter struct {
	Next atomic.Uint64 // lowest number not received
	Dups atomic.Uint64 // messages that came again
	bad  atomic.Pointer[string]
}

// Take counts one message.
func (k *Counter) Take(p *mqtt.Publish) {
	if len(p.Payload) < 8 {
		return
	}
	i := binary.BigEndian.Uint64(p.Payload)
	switch next := k.Next.Load(); {
	case i == next:
		k.Next.Store(next + 1)
	case i < next:
		k.Dups.Add(1)
	default:
		text := fmt.Sprintf("message %d came when %d was next", i, next)
		k.bad.CompareAndSwap(nil, &text)
	}
}

// Collect connects a durable session whose messages are counted.
func Collect(t testing.TB, n *harness.Node, id string, k *Counter) *mqttc.Client {
	t.Helper()
	c, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: "mqtt://" + n.MQTTAddr(), ClientID: id, SessionExpiry: SessionExpiry, KeepAlive: time.Minute,
		ReceiveMaximum: 1000, OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { k.Take(p) },
	})
	if err != nil {
		t.Fatalf("connect %s to %s: %v", id, n.ID, err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Expect waits until the counter has seen every message, without a gap.
func (k *Counter) Expect(t testing.TB, id string, count int, timeout time.Duration) {
	t.Helper()
	harness.Wait(t, timeout, fmt.Sprintf("%s to receive %d messages", id, count), func(context.Context) error {
		if bad := k.bad.Load(); bad != nil {
			return harness.Never(fmt.Errorf("I1 or I4: %s", *bad))
		}
		if got := k.Next.Load(); got < uint64(count) {
			return fmt.Errorf("it has %d", got)
		}
		return nil
	})
}
