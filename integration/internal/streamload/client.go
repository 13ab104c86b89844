package streamload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// requestLimit bounds a CONNECT, a SUBSCRIBE and a call of the admin API.
	requestLimit = 5 * time.Second
	retryDelay   = 300 * time.Millisecond
	// millisecond is the resolution of the broker's times, in their unit.
	millisecond = 1000
)

// client is a client ID or an operator. One goroutine uses it at a time.
type client struct {
	*Load
	id     string
	rng    *rand.Rand
	conns  int32
	rounds int // numbers the readers or queues that it creates
}

func (l *Load) newClient(role string) *client {
	h := fnv.New64a()
	_, _ = h.Write([]byte(role)) // it never fails
	return &client{Load: l, id: l.name(role), rng: rand.New(rand.NewPCG(l.opt.Seed, h.Sum64()))}
}

// connection is a client's connection to one node.
type connection struct {
	*mqttc.Client
	number int32
	node   string
	eof    atomic.Bool // the broker has closed it
}

// eofConn notes an orderly close by the broker.
type eofConn struct {
	net.Conn
	eof *atomic.Bool
}

func (c eofConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) {
		c.eof.Store(true)
	}
	return n, err
}

// handler gets a delivery, and an event without a kind that describes it.
type handler func(mc *mqttc.Client, e checker.Event)

func (c *client) anyNode() string { return c.cluster.Nodes[c.rng.IntN(len(c.cluster.Nodes))] }

// connect tries random nodes until one accepts. It returns nil when ctx is cancelled.
func (c *client) connect(ctx context.Context, opt mqttc.Options, handle handler) *connection {
	for ctx.Err() == nil {
		if conn, err := c.dial(ctx, opt, handle); err == nil {
			return conn
		}
		c.pause(ctx, retryDelay)
	}
	return nil
}

// dial tries to connect to one random node.
func (c *client) dial(ctx context.Context, opt mqttc.Options, handle handler) (_ *connection, err error) {
	opt.ClientID, opt.KeepAlive = c.id, 3*time.Second
	if c.opt.Username != "" {
		opt.Username, opt.Password = c.opt.Username, []byte(c.opt.Password)
	}
	if !opt.Clean {
		opt.SessionExpiry = 3600
	}
	c.conns++
	conn := &connection{number: c.conns, node: c.anyNode()}
	opt.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		nc, err := c.cluster.Dial(ctx, conn.node)
		return eofConn{nc, &conn.eof}, err
	}
	opt.OnMessage = func(mc *mqttc.Client, p *mqtt.Publish) {
		e := c.describe(p)
		e.Client, e.Conn, e.Node = opt.ClientID, conn.number, conn.node
		handle(mc, e)
	}
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	conn.Client, err = mqttc.Dial(ctx, opt)
	return conn, err
}

// identify returns an event for the message with this topic and payload. The checker rejects a damaged one as I7.
func (l *Load) identify(topic string, payload []byte) checker.Event {
	e := checker.Event{T: l.opt.Now(), Topic: topic, Stream: &checker.StreamFields{}}
	id, err := checker.ParsePayload(payload)
	if err != nil {
		e.Err = err.Error()
	}
	e.Publisher, e.Seq = id.Publisher, id.Seq
	return e
}

// describe leaves a field empty if its property is malformed, which the checker rejects.
func (l *Load) describe(p *mqtt.Publish) checker.Event {
	var answerTopic []byte
	payload := p.Payload
	if bytes.HasPrefix(payload, []byte("$queue/answer/")) {
		answerTopic, payload, _ = bytes.Cut(payload, []byte("\n"))
	}
	e := l.identify(string(p.Topic), payload)
	e.Stream.AnswerTopic = string(answerTopic)
	props, _ := mqtt.ParseMessageProps(p.Props)
	e.QoS, e.PacketID, e.Props = p.QoS, p.PacketID, props.ContentType
	for _, u := range props.UserProperties {
		n, _ := strconv.ParseInt(u.Value, 10, 64)
		switch u.Key {
		case "flotilla-id":
			e.Stream.ID = u.Value
		case "flotilla-answer":
			e.Stream.AnswerTopic = u.Value
		case "flotilla-attempt":
			e.Stream.Attempt = uint32(n)
		case "stream-timestamp":
			e.Stream.Time = n
		case "stream-partition":
			e.Stream.Partition = int(n)
		case "stream-position":
			e.Stream.Position = uint64(n)
		case "stream-gap":
			e.Count = uint32(n)
		}
	}
	return e
}

// acknowledge answers a delivery, and notes that in its event.
func (l *Load) acknowledge(mc *mqttc.Client, e *checker.Event) {
	if mc.Ack(e.QoS, e.PacketID, mqtt.Success) == nil {
		e.End = l.opt.Now()
	}
}

func (c *connection) subscribe(ctx context.Context, filter string, qos byte, props ...mqtt.UserProperty) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	codes, err := c.SubscribePacket(ctx, &mqtt.Subscribe{Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: qos}}, UserProps: props})
	if err == nil && codes[0].Failed() {
		return fmt.Errorf("subscribe to %s: %v", filter, codes[0])
	}
	return err
}

// stay waits for a time, or until the connection ends.
func (c *connection) stay(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-c.Done():
	case <-time.After(d):
	}
}

// drop ends the connection without a DISCONNECT, and waits for its callbacks.
func (c *connection) drop() { _ = c.Close() } // it never fails

// about returns a random time between half of d and one and a half times d.
func (c *client) about(d time.Duration) time.Duration {
	return d/2 + time.Duration(c.rng.Int64N(int64(d)+1))
}

// pause waits for about d, and reports whether ctx is still active.
func (c *client) pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(c.about(d)):
	}
	return ctx.Err() == nil
}
