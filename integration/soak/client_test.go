package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// giveUp is how long a client waits for a response before it tries another node.
const giveUp = 15 * time.Second

// client is a persistent session that reconnects.
type client struct {
	mqttc.Options
	home    int // the node that it tries first, so that the load spreads again after a fault
	filters []mqtt.SubscribeFilter
	known   bool // the cluster has acknowledged the session
	ready   chan struct{}
}

func newClient(id string, home int, filters ...string) *client {
	c := &client{home: home, ready: make(chan struct{}), Options: mqttc.Options{
		ClientID: id, SessionExpiry: 3600, KeepAlive: 10 * time.Second, Session: mqttc.NewSession(),
	}}
	for _, filter := range filters {
		c.filters = append(c.filters, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
	}
	return c
}

// keepConnected calls use with one connection after another.
func (s *soak) keepConnected(c *client, use func(*mqttc.Client)) {
	s.wg.Go(func() {
		for s.ctx.Err() == nil {
			s.connectOnce(c, use)
		}
	})
}

// connectOnce tries the nodes in turn, until it can call use.
func (s *soak) connectOnce(c *client, use func(*mqttc.Client)) {
	for node, used := c.home, false; !used && s.ctx.Err() == nil; node++ {
		c.URL = s.cluster.Nodes[node%len(s.cluster.Nodes)].MQTTAddr()
		ctx, cancel := context.WithTimeout(s.ctx, giveUp)
		if conn, err := mqttc.Dial(ctx, c.Options); err == nil {
			if used = s.resume(ctx, c, conn); used {
				use(conn)
			}
			_ = conn.Close()
		}
		cancel()
		harness.Pause(s.ctx, time.Second+rand.N(2*time.Second))
	}
}

// resume subscribes only once, so that a lost subscription shows as lost messages.
func (s *soak) resume(ctx context.Context, c *client, conn *mqttc.Client) bool {
	s.connections.Add(1)
	if c.known {
		if !conn.SessionPresent() {
			s.tb.Errorf("%s has lost its session", c.ClientID)
		}
		_, err := conn.Resend(ctx)
		return err == nil
	}
	if len(c.filters) > 0 {
		if codes, err := conn.Subscribe(ctx, c.filters...); err != nil || slices.ContainsFunc(codes, mqtt.ReasonCode.Failed) {
			return false
		}
	}
	c.known = true
	close(c.ready)
	return true
}

func (s *soak) awaitReady(c *client) {
	select {
	case <-c.ready:
	case <-time.After(patience):
		s.tb.Fatalf("%s could not subscribe", c.ClientID)
	}
}

// idle waits for d, and reports whether the connection is still in use.
func (s *soak) idle(conn *mqttc.Client, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-conn.Done():
	case <-s.ctx.Done():
	}
	return false
}

// publish reports whether the message was acknowledged. Otherwise it closes the connection.
func (s *soak) publish(conn *mqttc.Client, p *mqtt.Publish) bool {
	ctx, cancel := context.WithTimeout(s.ctx, giveUp)
	defer cancel()
	if ack, err := conn.Publish(ctx, p); err != nil || ack.Code.Failed() {
		conn.Abort()
		return false
	}
	return true
}

// message is the payload of a flow.
type message struct {
	N    int
	Sent time.Time
}

// send publishes a message that stands for count numbers of the flow, one for each receiver.
func (s *soak) send(conn *mqttc.Client, f *flow, count int, topic string, qos byte) bool {
	n := f.reserve(count)
	payload := fmt.Appendf(nil, `{"n":%d,"sent":%q,"reading":"%x%x"}`, n, time.Now().Format(time.RFC3339Nano), rand.Uint64(), rand.Uint64())
	ok := s.publish(conn, &mqtt.Publish{Topic: []byte(topic), Payload: payload, QoS: qos})
	if ok {
		f.acknowledge(n, count)
	}
	return ok
}

func (s *soak) decode(payload []byte) (m message) {
	if err := json.Unmarshal(payload, &m); err != nil || m.Sent.IsZero() {
		s.tb.Errorf("unexpected payload %q: %v", payload, err)
	}
	return m
}
