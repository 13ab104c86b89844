package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// connectorMark begins the values of message.PropVia that name a connector, and no broker.
const connectorMark = "connector:"

// doubtfulRetries is how many more new connections a broker must close at a doubtful message, before that
// message is rejected.
const doubtfulRetries = 2

// Sink publishes to one broker.
type Sink struct {
	connector *config.Connector
	broker    *config.Broker
	keys      *config.Publish
	publisher *link.Publisher
	delay     uint32 // seconds
}

var _ sink.Sink = (*Sink)(nil)

type publication struct {
	packet  mqtt.Publish
	user    []mqtt.UserProperty
	expires time.Time
	// doubtful says that a property has a character for which a broker may close the connection.
	doubtful bool
}

func (p *publication) MarshalJSON() ([]byte, error) {
	var pairs [][2]string
	for _, u := range p.user {
		pairs = append(pairs, [2]string{u.Key, u.Value})
	}
	shown := map[string]any{"topic": string(p.packet.Topic), "retain": p.packet.Retain, "user": pairs}
	return rule.JSON(rule.Embed(shown, "payload", rule.Raw(p.packet.Payload)))
}

// New makes the sink of a connector whose target is mqtt or cluster.
func New(c *config.Connector) *Sink {
	s := &Sink{connector: c}
	s.broker, s.keys = c.TargetBroker()
	s.publisher = link.NewPublisher(s.broker, c.Group())
	if c.To.MQTT != nil {
		s.publisher.ClientID = c.To.MQTT.ClientID
	}
	if c.To.Cluster != nil {
		s.delay = c.To.Cluster.Delay.Seconds()
	}
	return s
}

// Passed reports whether a message has been where this sink would bring it.
func (s *Sink) Passed(m *message.Message) bool {
	return slices.Contains(m.Props.UserProperties, via(s.mark()))
}

// mark is the target's name for a bridge. Other connectors mark with their own name.
func (s *Sink) mark() string {
	if source := s.connector.SourceBroker(); source != nil && !s.broker.Is(source) {
		return s.broker.Name
	}
	return connectorMark + s.connector.Name
}

func via(name string) mqtt.UserProperty { return mqtt.UserProperty{Key: message.PropVia, Value: name} }

// userProperties are those of the message, with its way so far and its id.
func (s *Sink) userProperties(m *message.Message) []mqtt.UserProperty {
	props, id, source := slices.Clone(m.Props.UserProperties), m.ID, s.connector.SourceBroker()
	switch {
	case s.broker.Is(source):
		// A republished message is a new one. A table may get both, and it may go back to where the old one
		// came from.
		id = message.DerivedID(id, s.connector.Name)
		props = slices.DeleteFunc(props, func(p mqtt.UserProperty) bool {
			return p.Key == message.PropVia && !strings.HasPrefix(p.Value, connectorMark)
		})
	case source != nil && !slices.Contains(props, via(source.Name)):
		props = append(props, via(source.Name))
	}
	return append(props, via(s.mark()), mqtt.UserProperty{Key: message.PropID, Value: id})
}

// Render makes the publish.
func (s *Sink) Render(in *rule.Input) (any, error) {
	topic, err := s.keys.Topic.Name(in, in.Topic)
	if err != nil {
		return nil, err
	}
	if err := router.CheckTopic([]byte(topic), 0, 0); err != nil {
		return nil, fmt.Errorf("%w: %q", err, topic)
	}
	// A broker may close the connection at these without a reason, which would look like an outage.
	if !utf8.ValidString(topic) || strings.ContainsFunc(topic, discouraged) {
		return nil, fmt.Errorf("the topic %q has a character that brokers refuse", topic)
	}
	p := &publication{user: s.userProperties(in.Message), expires: in.Expires}
	p.packet = mqtt.Publish{QoS: 1, Topic: []byte(topic), Retain: *cmp.Or(s.keys.Retain, &in.Retain)}
	if p.packet.Payload, err = s.keys.Body.Bytes(in); err != nil {
		return nil, err
	}
	props := in.Props
	props.UserProperties = p.user
	if s.keys.Body != nil {
		props.ContentType, props.PayloadIsUTF8 = "", false
	}
	p.doubtful = hasDiscouraged(props)
	if p.packet.Props, err = props.Append(nil); err != nil {
		return nil, err
	}
	if size := mqtt.PublishSize(mqtt.V5, &p.packet); s.delay > 0 && size > maxDelayedBytes {
		return nil, fmt.Errorf("a delayed message has at most %d bytes, and this one has %d", maxDelayedBytes, size)
	}
	return p, s.checkSize(&p.packet)
}

// checkSize applies max_bytes. MQTT 3.1.1 tells no limit, and a closed connection looks like an outage.
func (s *Sink) checkSize(p *mqtt.Publish) error {
	keys, version := s.connector.To.MQTT, mqtt.V5
	if keys == nil || keys.MaxBytes == 0 {
		return nil
	}
	if keys.Old() {
		version = mqtt.V311
	}
	if size := mqtt.PublishSize(version, p); int64(size) > int64(keys.MaxBytes) {
		return fmt.Errorf("the packet has %d bytes, and max_bytes is %d", size, keys.MaxBytes)
	}
	return nil
}

func hasDiscouraged(props mqtt.MessageProps) bool {
	return strings.ContainsFunc(props.ContentType+props.ResponseTopic, discouraged) ||
		slices.ContainsFunc(props.UserProperties, func(p mqtt.UserProperty) bool {
			return strings.ContainsFunc(p.Key, discouraged) || strings.ContainsFunc(p.Value, discouraged)
		})
}

func discouraged(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r)
}

// Store publishes the batch and marks what the broker has answered.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	if s.delay > 0 {
		return s.storeDelayed(ctx, applyExpiry(batch))
	}
	err := s.publish(ctx, batch)
	if s.connector.To.Cluster != nil && err != nil && !sink.IsRejection(err) {
		return clusterFailure(err)
	}
	open := slices.IndexFunc(batch, func(r *sink.Record) bool { return !r.Settled() })
	if open < 0 || !closedOnUs(err) || !batch[open].Data.(*publication).doubtful {
		return err
	}
	for range doubtfulRetries {
		if again := s.publish(ctx, batch[open:open+1]); !closedOnUs(again) {
			return cmp.Or(again, err)
		}
	}
	batch[open].Rejected = sink.Reject(fmt.Errorf("a property has a character that brokers refuse: %w", err))
	return err
}

// clusterFailure classifies an error of the cluster that rejects no message. The cluster gives a reason for a
// bad message, so a publish without a reply has met an outage, perhaps of one shard.
func clusterFailure(err error) error {
	told, disconnected := errors.AsType[*mqttc.DisconnectError](err)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, mqttc.ErrLost) && !disconnected ||
		disconnected && told.Code != mqtt.QuotaExceeded && told.Code != mqtt.NotAuthorized {
		return sink.Outage(err)
	}
	return &sink.BusyError{Err: err}
}

// closedOnUs reports whether the broker has accepted a connection, and closed it without a reason.
func closedOnUs(err error) bool {
	return errors.Is(err, mqttc.ErrLost) && !errors.Is(err, mqttc.ErrKeepAlive) && !sink.IsUnreachable(err) &&
		!errors.As(err, new(*mqttc.DisconnectError))
}

// connect logs in, and refuses a broker that can take none of the connector's messages.
func (s *Sink) connect(ctx context.Context) error {
	connack, err := s.publisher.Connect(ctx)
	if err == nil && connack.RetainUnavailable && s.keys.Retain != nil && *s.keys.Retain {
		s.publisher.Close()
		return sink.Unreachable(sink.Refuse(
			fmt.Errorf("retain: %s does not support retained messages", s.broker.URL)))
	}
	return err
}

func (s *Sink) publish(ctx context.Context, batch []*sink.Record) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	if batch = applyExpiry(batch); len(batch) == 0 {
		return nil
	}
	packets := make([]*mqtt.Publish, len(batch))
	for i, r := range batch {
		packets[i] = &r.Data.(*publication).packet
	}
	var failed error
	err := s.publisher.Publish(ctx, packets, func(i int, code mqtt.ReasonCode) {
		err := link.Failure(packets[i], code)
		if sink.IsRefusal(err) {
			err = sink.Misdirected(s.keys.Topic, err)
		}
		failed = cmp.Or(failed, batch[i].Mark(err))
	})
	return cmp.Or(err, failed)
}

// Close ends the connection.
func (s *Sink) Close() { s.publisher.Close() }
