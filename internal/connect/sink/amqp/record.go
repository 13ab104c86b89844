package amqp

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

const (
	maxShortString = 255
	// fixedHeaderBytes covers the framing and all properties except the headers.
	fixedHeaderBytes = 1024
	// maxHeaders leaves room for the broker's own. A consumer with this library reads at most maxEntries.
	maxHeaders = 8000
)

type record struct {
	exchange, key string
	amqp091.Publishing
	// headerBytes is at least the size of the content header, which must fit into one frame.
	headerBytes int
}

func (r *record) MarshalJSON() ([]byte, error) {
	return rule.JSON(rule.Embed(map[string]any{
		"exchange": r.exchange, "routing_key": r.key, "message_id": r.MessageId, "headers": r.Headers,
	}, "body", rule.Raw(r.Body)))
}

func (r *record) header(name, value string) {
	const lengthsAndType = 6
	r.Headers[name] = value
	r.headerBytes += len(name) + len(value) + lengthsAndType
}

// Render makes a persistent message. User properties become headers.
func (s *Sink) Render(in *rule.Input) (any, error) {
	key, badKey := s.keys.RoutingKey.Name(in, s.defaultKey(in.Topic))
	body, badBody := s.keys.Body.Bytes(in)
	r := &record{exchange: s.keys.Exchange, key: key, headerBytes: fixedHeaderBytes, Publishing: amqp091.Publishing{
		DeliveryMode: amqp091.Persistent, MessageId: in.ID, Timestamp: in.Time, Body: body, Headers: amqp091.Table{},
	}}
	if s.keys.Body == nil {
		r.ContentType = in.Props.ContentType
	}
	err := cmp.Or(badKey, badBody, checkShort("the routing key", key), checkShort("the message ID", in.ID),
		checkShort("the content type", r.ContentType))
	r.header("topic", in.Topic)
	if in.Client != "" {
		r.header("client", in.Client)
	}
	for _, p := range in.Props.UserProperties {
		// RabbitMQ routes by CC and BCC, and acts on x- headers.
		if p.Key == "topic" || p.Key == "client" || p.Key == "CC" || p.Key == "BCC" || strings.HasPrefix(p.Key, "x-") {
			p.Key = "user-" + p.Key
		}
		err = cmp.Or(err, checkShort("the name of a user property", p.Key))
		r.header(p.Key, p.Value)
	}
	if len(r.Headers) > maxHeaders {
		return nil, fmt.Errorf("the message needs more than %d AMQP headers", maxHeaders)
	}
	return r, err
}

// defaultKey makes a routing key of a topic.
func (s *Sink) defaultKey(topic string) string {
	dot := "/" // no level contains it, so different topics get different keys
	if s.keys.ReplaceDots != nil {
		dot = *s.keys.ReplaceDots
	}
	levels := strings.Split(topic, "/")
	for i, level := range levels {
		levels[i] = strings.ReplaceAll(level, ".", dot)
	}
	return strings.Join(levels, ".")
}

func checkShort(what, text string) error {
	if len(text) > maxShortString || !utf8.ValidString(text) {
		return fmt.Errorf("%s must be UTF-8 of at most %d bytes for AMQP", what, maxShortString)
	}
	return nil
}
