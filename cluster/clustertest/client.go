package clustertest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Dial connects a client to a node. Without clean its session outlives the connection by an hour.
func Dial(t testing.TB, n *cluster.Node, id string, clean bool, onMessage func(*mqttc.Client, *mqtt.Publish)) *mqttc.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	opt := mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: id, Clean: clean, OnMessage: onMessage}
	if !clean {
		opt.SessionExpiry = 3600
	}
	c, err := Connect(ctx, t, opt)
	if err != nil {
		t.Fatalf("connect %s to %s: %v", id, n.ID(), err)
	}
	return c
}

// Connect is mqttc.Dial on the network of the test.
func Connect(ctx context.Context, t testing.TB, opt mqttc.Options) (*mqttc.Client, error) {
	if opt.Dial == nil {
		opt.Dial = Network(t).Dial
	}
	return mqttc.Dial(ctx, opt)
}

// Publish returns when the message is acknowledged, if it has a QoS above 0.
func Publish(t testing.TB, c *mqttc.Client, topic, payload string, qos byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos}); err != nil {
		t.Fatalf("publish to %s: %v", topic, err)
	}
}

// Send publishes and returns the answer's code.
func Send(t testing.TB, c *mqttc.Client, p mqtt.Publish) mqtt.ReasonCode {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	ack, err := c.Publish(ctx, &p)
	if err != nil {
		t.Fatalf("publish to %s: %v", p.Topic, err)
	}
	return ack.Code
}

// Subscribe returns after the SUBACK.
func Subscribe(t testing.TB, c *mqttc.Client, filter string, qos byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: qos}); err != nil {
		t.Fatalf("subscribe to %s: %v", filter, err)
	}
}

// Inbox collects what a client receives.
type Inbox struct {
	Mu  sync.Mutex
	Got []string
}

// OnMessage is the callback for Dial.
func (in *Inbox) OnMessage(_ *mqttc.Client, p *mqtt.Publish) {
	in.Mu.Lock()
	defer in.Mu.Unlock()
	in.Got = append(in.Got, fmt.Sprintf("%s=%s", p.Topic, p.Payload))
}

// WaitFor waits until just these messages have come, each as topic=payload, in this order.
func (in *Inbox) WaitFor(t testing.TB, want ...string) {
	t.Helper()
	WaitFor(t, time.Minute, fmt.Sprint("messages ", want), func() string {
		in.Mu.Lock()
		defer in.Mu.Unlock()
		if fmt.Sprint(in.Got) == fmt.Sprint(want) {
			return ""
		}
		return fmt.Sprint("got ", in.Got)
	})
}
