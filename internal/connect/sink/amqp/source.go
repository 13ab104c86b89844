package amqp

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// maxExpiryMillis is the longest Message Expiry Interval.
const maxExpiryMillis int64 = math.MaxUint32 * 1000

// Source consumes a queue. It acknowledges a message only after the target has stored it.
type Source struct {
	keys *config.FromAMQP
}

var _ flow.Source = Source{}

// NewSource does not connect yet.
func NewSource(keys *config.FromAMQP) Source { return Source{keys} }

type feed struct {
	conn    *conn
	window  *flow.Window
	reading sync.WaitGroup
}

// Open starts a consumer whose prefetch count is the size of the window.
func (s Source) Open(ctx context.Context, w *flow.Window) (flow.Feed, error) {
	c, err := dial(ctx, &s.keys.AMQP)
	if err != nil {
		return nil, err
	}
	setup, cancel := context.WithTimeout(ctx, replyWait)
	defer cancel()
	defer c.limit(setup)()
	f, arguments := &feed{conn: c, window: w}, amqp091.Table{}
	if c.isRabbitMQ() {
		arguments["x-priority"] = 0 // this is the default, but a stream rejects it
	}
	var deliveries <-chan amqp091.Delivery
	if err = c.channel.Qos(flow.WindowSize, 0, false); err == nil {
		const autoAck = false
		deliveries, err = c.channel.Consume(s.keys.Queue, "", autoAck, false, false, false, arguments)
	}
	if err != nil {
		c.close()
		return nil, classify(err)
	}
	f.reading.Go(func() {
		for d := range deliveries {
			w.Put(messageOf(s.keys.Queue, &d))
		}
		w.End(classify(c.cause(ctx, errCancelled)))
	})
	return f, nil
}

// messageOf trusts a message_id only if it is a UUID other than the nil UUID. A counter or a constant could
// repeat, and the target would drop a new message as a duplicate.
func messageOf(queue string, d *amqp091.Delivery) *message.Message {
	m := &message.Message{Topic: queue, Payload: d.Body, Time: time.Now().UTC(), Receipt: d.DeliveryTag}
	id, ok := message.ParseUUID(d.MessageId)
	if !ok || strings.Trim(id, "0-") == "" {
		id = message.NewID()
	}
	m.SetID(id)
	if millis, err := strconv.ParseInt(d.Expiration, 10, 64); err == nil && millis >= 0 {
		// AMQP does not say how long the message has been queued, and its timestamp can mean anything.
		m.Expires = time.Now().Add(time.Duration(min(millis, maxExpiryMillis)) * time.Millisecond)
	}
	if _, removed := d.Headers[unreadableHeader]; removed {
		m.Damage, d.Headers = errHeaders, nil
	}
	for _, name := range slices.Sorted(maps.Keys(d.Headers)) {
		if text, err := rule.Text(d.Headers[name]); err == nil { // NaN has no text
			m.AddHeader(name, text)
		}
	}
	m.AddHeader("exchange", []byte(d.Exchange))
	m.AddHeader("routing_key", []byte(d.RoutingKey))
	for _, p := range [][2]string{
		{"message_id", d.MessageId}, {"content_type", d.ContentType}, {"content_encoding", d.ContentEncoding},
		{"correlation_id", d.CorrelationId}, {"reply_to", d.ReplyTo}, {"type", d.Type},
	} {
		if p[1] != "" {
			m.AddHeader(p[0], []byte(p[1]))
		}
	}
	return m
}

func (f *feed) Ack(batch []*message.Message) {
	if len(batch) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), replyWait)
	defer cancel()
	defer f.conn.limit(ctx)()
	const andEarlier = true
	if err := f.conn.channel.Ack(batch[len(batch)-1].Receipt.(uint64), andEarlier); err != nil {
		f.window.End(err)
	}
}

func (f *feed) Close() {
	f.conn.close()
	f.reading.Wait()
}
