package device

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// SessionExpiry is longer than any run.
const SessionExpiry = 24 * 3600

// ReconnectDelay keeps a storm of reconnects from eating the machine.
const ReconnectDelay = 100 * time.Millisecond

// Offline makes a durable session with one subscription that is not connected.
func Offline(t testing.TB, n *harness.Node, id, filter string, qos byte) {
	t.Helper()
	d := Connect(t, n, id)
	d.MustSubscribe(t, mqtt.SubscribeFilter{Filter: filter, QoS: qos})
	if err := d.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
}

// Device is an MQTT client that keeps what it receives.
type Device struct {
	*mqttc.Client

	mu       sync.Mutex
	messages []mqtt.Publish // guarded by mu; slices owned
}

// HoldPubrec keeps the client from answering PUBREC.
func HoldPubrec(_ *mqttc.Client, p mqtt.Packet) bool { return p.Type() == mqtt.TypePubrec }

// Connect dials a node; edit may change the options.
func Connect(t testing.TB, n *harness.Node, id string, edit ...func(*mqttc.Options)) *Device {
	t.Helper()
	d, err := TryConnect(t, n, id, edit...)
	if err != nil {
		t.Fatalf("connect %s to %s: %v", id, n.ID, err)
	}
	return d
}

// TryConnect is Connect for a connection that may be refused.
func TryConnect(t testing.TB, n *harness.Node, id string, edit ...func(*mqttc.Options)) (*Device, error) {
	t.Helper()
	d := &Device{}
	o := mqttc.Options{
		URL: "mqtt://" + n.MQTTAddr(), ClientID: id, Version: mqtt.V5, SessionExpiry: 3600, KeepAlive: 30 * time.Second,
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
			m := *p
			m.Topic, m.Payload, m.Props = slices.Clone(p.Topic), slices.Clone(p.Payload), slices.Clone(p.Props)
			d.mu.Lock()
			defer d.mu.Unlock()
			d.messages = append(d.messages, m)
		},
	}
	for _, e := range edit {
		e(&o)
	}
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	c, err := mqttc.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	d.Client = c
	t.Cleanup(func() { _ = c.Close() })
	return d, nil
}

// Version connects with another version of MQTT than 5.
func Version(v mqtt.Version) func(*mqttc.Options) {
	return func(o *mqttc.Options) {
		o.Version = v
		if v != mqtt.V5 {
			o.SessionExpiry = 0
		}
	}
}

// Clean ends a session that is there, and begins a new one that lasts.
func Clean(o *mqttc.Options) { o.Clean = true }

// Transient begins a session that ends with its connection.
func Transient(o *mqttc.Options) { o.Clean, o.SessionExpiry = true, 0 }

// ManualAck leaves the acknowledgements of messages to the test.
func ManualAck(o *mqttc.Options) { o.ManualAck = true }

// Payloads returns the payloads of all messages so far, in their order.
func (d *Device) Payloads() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []string
	for _, m := range d.messages {
		list = append(list, string(m.Payload))
	}
	return list
}

// Messages returns all messages so far, in their order.
func (d *Device) Messages() []mqtt.Publish {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.messages)
}

// Wait waits for n messages, and returns the payloads of all that came.
func (d *Device) Wait(t testing.TB, n int) []string {
	t.Helper()
	harness.Wait(t, harness.Patience, fmt.Sprintf("%d messages for %s", n, d.ClientID()), func(context.Context) error {
		if got := d.Payloads(); len(got) < n {
			return fmt.Errorf("it has %d (connection: %v)", len(got), d.Err())
		}
		return nil
	})
	return d.Payloads()
}

// MustSubscribe fails the test unless each filter is granted with the QoS that it asks for.
func (d *Device) MustSubscribe(t testing.TB, filters ...mqtt.SubscribeFilter) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	codes, err := d.Subscribe(ctx, filters...)
	if err != nil {
		t.Fatalf("%s: SUBSCRIBE: %v", d.ClientID(), err)
	}
	for i, c := range codes {
		if byte(c) != filters[i].QoS {
			t.Fatalf("%s: SUBACK for %s: %v", d.ClientID(), filters[i].Filter, c)
		}
	}
}

// MustPublish fails the test if no answer comes, and returns the code of the answer.
func (d *Device) MustPublish(t testing.TB, topic, payload string, qos byte) mqtt.ReasonCode {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	ack, err := d.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos})
	if err != nil {
		t.Fatalf("%s: PUBLISH to %s: %v", d.ClientID(), topic, err)
	}
	return ack.Code
}

// WaitGone waits until the connection has ended and returns why.
func (d *Device) WaitGone(t testing.TB, within time.Duration) error {
	t.Helper()
	select {
	case <-d.Done():
		return d.Err()
	case <-time.After(within):
		t.Fatalf("%s: the connection still stands after %v", d.ClientID(), within)
		return nil
	}
}

// Numbers lists the payloads of numbered messages, without the last.
func Numbers(from, to int) []string {
	var list []string
	for i := from; i < to; i++ {
		list = append(list, fmt.Sprint(i))
	}
	return list
}
