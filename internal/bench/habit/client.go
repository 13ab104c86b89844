package habit

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench/loadconn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

type sessionKind bool

const (
	clean      sessionKind = false
	persistent sessionKind = true
)

const (
	connectTimeout = 30 * time.Second
	sessionExpiry  = 24 * 60 * 60
	window         = 1 << 14 // large, because the habits limit their own messages in flight
	sharePrefix    = "$share/backend/"
	// Asynchronous SUBSCRIBE and UNSUBSCRIBE packets use the IDs from here on, which no other SUBSCRIBE reaches.
	firstAsyncID = 60000
)

// client is one connection. Its methods add the scene's prefix to topics, and do nothing once the scene has stopped.
type client struct {
	scene   *scene
	name    string
	conn    *mqttc.Client // nil only if the scene stopped first
	asyncID uint16
	leaving atomic.Bool
}

// delivery says how a message is published.
type delivery struct {
	qos    byte
	retain bool
}

func deviceName(i int) string { return "dev" + strconv.Itoa(i) }

func (s *scene) anyBroker() string { return s.cfg.URLs[rand.N(len(s.cfg.URLs))] }

// connect retries on random brokers. A refusal that no retry can change aborts the run.
func (s *scene) connect(name string, kind sessionKind, receive func(number int)) *client {
	for s.ctx.Err() == nil {
		c, err := s.dial(s.anyBroker(), name, kind, receive)
		if err == nil {
			return c
		}
		var refusal *mqttc.RefusedError
		if errors.As(err, &refusal) && !refusal.Temporary() {
			s.abort(fmt.Errorf("%s: %w", s.prefix+name, err))
		}
		s.sleep(time.Second + rand.N(2*time.Second))
	}
	return &client{scene: s, name: name}
}

// dial makes one attempt to connect, and counts any failure as a refusal.
func (s *scene) dial(url, name string, kind sessionKind, receive func(number int)) (*client, error) {
	c := &client{scene: s, name: name}
	ctx, cancel := context.WithTimeout(s.ctx, connectTimeout)
	defer cancel()
	var err error
	c.conn, err = mqttc.Dial(ctx, c.options(url, kind, receive))
	var refusal *mqttc.RefusedError
	s.mu.Lock()
	if kind == persistent && !s.cfg.Keep && !errors.As(err, &refusal) {
		s.sessions[name] = struct{}{}
	}
	closed := s.clients == nil
	if err == nil && !closed {
		s.clients[c] = struct{}{}
	}
	s.mu.Unlock()
	switch {
	case err == nil && closed:
		err = errors.Join(mqttc.ErrClosed, c.conn.Close())
	case err == nil:
		s.steps.Add(1)
	case s.ctx.Err() == nil:
		s.refusals.add(name, err)
	}
	return c, err
}

func (c *client) options(url string, kind sessionKind, receive func(number int)) mqttc.Options {
	s := c.scene
	opt := s.cfg.Client
	opt.URL, opt.ClientID, opt.Clean, opt.Window = url, s.prefix+c.name, kind == clean, window
	if kind == persistent {
		opt.SessionExpiry = sessionExpiry
	}
	if opt.Dial == nil {
		opt.Dial = loadconn.Dialer(rand.Int())
	}
	opt.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		if receive != nil && len(p.Payload) == payloadSize && bytes.Equal(p.Payload[numberSize:], s.payload[numberSize:]) {
			s.steps.Add(1)
			receive(int(binary.BigEndian.Uint32(p.Payload)))
		}
	}
	opt.OnAck = func(_ *mqttc.Client, ack mqttc.Ack) {
		if c.accepted("PUBLISH", ack.Code) {
			s.owe(int(ack.Token), 1)
		}
		s.unanswered.Add(-1)
	}
	opt.OnPacket = func(_ *mqttc.Client, p mqtt.Packet) bool {
		if ack, ok := p.(*mqtt.Suback); ok && ack.PacketID >= firstAsyncID {
			c.accepted("SUBSCRIBE", ack.Codes...)
			s.unanswered.Add(-1)
		}
		return false
	}
	opt.OnClose = func(_ *mqttc.Client, err error) {
		if !c.leaving.Load() && !errors.Is(err, mqttc.ErrClosed) {
			s.drops.add(c.name, err)
		}
	}
	return opt
}

func (c *client) stopped() bool { return c.scene.ctx.Err() != nil }

// accepted counts a response, and reports whether all its codes mean success.
func (c *client) accepted(request string, codes ...mqtt.ReasonCode) bool {
	c.scene.steps.Add(1)
	i := slices.IndexFunc(codes, mqtt.ReasonCode.Failed)
	if i >= 0 {
		c.scene.refusals.add(c.name, fmt.Errorf("%s refused: %s (0x%02x)", request, codes[i], byte(codes[i])))
	}
	return i < 0
}

// require aborts the run if a request has failed without which the results would mean nothing.
func (c *client) require(succeeded bool) {
	if succeeded || c.stopped() {
		return
	}
	err := c.conn.Err()
	if err == nil {
		err = errors.New("the broker refused a request")
	}
	c.scene.abort(fmt.Errorf("%s: %w", c.scene.prefix+c.name, err))
}

func (c *client) filters(qos byte, names ...string) []mqtt.SubscribeFilter {
	filters := make([]mqtt.SubscribeFilter, len(names))
	for i, name := range names {
		filters[i] = mqtt.SubscribeFilter{Filter: c.scene.prefix + name, QoS: qos}
		if rest, shared := strings.CutPrefix(name, sharePrefix); shared {
			filters[i].Filter = "$share/" + c.scene.prefix + "backend/" + c.scene.prefix + rest
		}
	}
	return filters
}

// subscribe reports whether the broker has granted all filters. Like every wait for a response, it returns when the
// connection closes. Thousands of clients would contend for the channel of a common context.
func (c *client) subscribe(qos byte, filters ...string) bool {
	if c.stopped() {
		return false
	}
	codes, err := c.conn.Subscribe(context.Background(), c.filters(qos, filters...)...)
	return err == nil && c.accepted("SUBSCRIBE", codes...)
}

func (c *client) subscribeAsync(qos byte, filter string) {
	if c.stopped() {
		return
	}
	c.asyncID++
	c.scene.unanswered.Add(1)
	_ = c.conn.Write(&mqtt.Subscribe{PacketID: firstAsyncID + c.asyncID, Filters: c.filters(qos, filter)}) // OnClose counts a failure.
}

// unsubscribeAsync does not check the response, on which no delivery depends.
func (c *client) unsubscribeAsync(filter string) {
	if c.stopped() {
		return
	}
	c.asyncID++
	_ = c.conn.Write(&mqtt.Unsubscribe{PacketID: firstAsyncID + c.asyncID, Filters: []string{c.scene.prefix + filter}}) // as above
}

func (c *client) message(topic string, how delivery, number int) *mqtt.Publish {
	payload := c.scene.payload
	binary.BigEndian.PutUint32(payload[:], uint32(number))
	return &mqtt.Publish{Topic: []byte(c.scene.prefix + topic), QoS: how.qos, Retain: how.retain, Payload: payload[:]}
}

// publish reports whether the broker has acknowledged the message. If so, the broker owes it to that many
// receivers, whose deliveries have consecutive numbers.
func (c *client) publish(topic string, how delivery, number, receivers int) bool {
	if how.qos == 0 {
		c.publishAsync(topic, how, number)
		return false
	}
	acknowledged := c.publishPacket(c.message(topic, how, number))
	if acknowledged {
		c.scene.owe(number, receivers)
	}
	return acknowledged
}

func (c *client) publishPacket(p *mqtt.Publish) bool {
	if c.stopped() {
		return false
	}
	ack, err := c.conn.Publish(context.Background(), p)
	return err == nil && c.accepted("PUBLISH", ack.Code)
}

// publishAsync sends a message for one receiver. It waits only for the broker's Receive Maximum.
func (c *client) publishAsync(topic string, how delivery, number int) {
	if c.stopped() {
		return
	}
	if how.qos > 0 {
		c.scene.unanswered.Add(1)
	} else {
		c.scene.steps.Add(1)
	}
	_, _ = c.conn.Send(context.Background(), c.message(topic, how, number), uint64(number)) // OnClose counts a failure.
}

// leave sends DISCONNECT and, like most firmware, does not wait for the broker to close the connection.
func (c *client) leave() {
	if c.stopped() {
		return
	}
	c.leaving.Store(c.conn.Err() == nil)
	if c.conn.Write(&mqtt.Disconnect{}) == nil {
		_ = c.conn.Flush(context.Background()) // The connection is closed either way.
	}
	_ = c.conn.Close() // It never fails.
	c.scene.mu.Lock()
	defer c.scene.mu.Unlock()
	delete(c.scene.clients, c)
}
