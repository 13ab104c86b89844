package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxFlights is the most publishes under way. A lower Receive Maximum of the broker wins.
const maxFlights = 512

// Publisher sends batches with QoS 1, and connects when it has to. One goroutine uses it at a time.
type Publisher struct {
	// ClientID replaces the random client id, if it is set before the first use.
	ClientID string

	broker *config.Broker
	group  string
	client *mqttc.Client
	acks   chan mqttc.Ack // has room for maxFlights, so that the client's reader never waits
}

// AnswerFn gets the broker's answer to the ith publish of a batch.
type AnswerFn func(i int, code mqtt.ReasonCode)

// NewPublisher makes a publisher whose client ids begin with group.
func NewPublisher(b *config.Broker, group string) *Publisher {
	return &Publisher{broker: b, group: group}
}

// Publish pipelines a batch and reports the broker's answer to each publish. After an error some have none.
func (p *Publisher) Publish(ctx context.Context, batch []*mqtt.Publish, answer AnswerFn) error {
	if _, err := p.Connect(ctx); err != nil {
		return err
	}
	err := p.pipeline(ctx, batch, answer)
	if err == nil {
		return nil
	}
	_ = p.client.Close() // it cannot fail
	for len(p.acks) > 0 {
		a := <-p.acks
		answer(int(a.Token), a.Code)
	}
	err = fmt.Errorf("publish to %s: %w", p.broker.URL, err)
	if told, ok := errors.AsType[*mqttc.DisconnectError](err); ok && blamesMessage(told.Code) {
		return sink.Reject(err)
	} else if ok && overloaded(told.Code) {
		return &sink.BusyError{Err: err}
	}
	if p.broker.Old() {
		return fmt.Errorf("%w (if a message is too large for the broker, set max_bytes)", err)
	}
	return err
}

func (p *Publisher) pipeline(ctx context.Context, batch []*mqtt.Publish, answer AnswerFn) error {
	most := int64(cmp.Or(p.client.Connack().MaximumPacketSize, mqtt.MaxRemaining))
	for next, flights := 0, 0; next < len(batch) || flights > 0; {
		if next < len(batch) && flights < maxFlights {
			if int64(mqtt.PublishSize(p.client.Version(), batch[next])) > most {
				answer(next, mqtt.PacketTooLarge)
			} else if batch[next].Retain && p.client.Connack().RetainUnavailable { // MQTT-3.2.2-14
				answer(next, mqtt.RetainNotSupported)
			} else if _, err := p.client.Send(ctx, batch[next], uint64(next)); err != nil {
				return err
			} else {
				flights++
			}
			next++
			continue
		}
		select {
		case a := <-p.acks:
			answer(int(a.Token), a.Code)
			flights--
		case <-p.client.Done():
			return p.client.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Connect logs in unless there is a connection, and returns the broker's CONNACK.
func (p *Publisher) Connect(ctx context.Context) (connack mqtt.Connack, err error) {
	if p.client != nil && p.client.Err() == nil {
		return p.client.Connack(), nil
	}
	p.Close()
	acks := make(chan mqttc.Ack, maxFlights)
	p.acks = acks
	p.client, err = Dial(ctx, p.broker, mqttc.Options{
		ClientID: cmp.Or(p.ClientID, passingID(p.group)), Clean: true, Window: maxFlights,
		OnAck: func(_ *mqttc.Client, a mqttc.Ack) { acks <- a },
	})
	if err != nil {
		return connack, sink.Unreachable(err)
	}
	if connack = p.client.Connack(); connack.HasMaximumQoS && connack.MaximumQoS == 0 { // MQTT-3.2.2-11
		p.Close()
		err = sink.Refuse(fmt.Errorf("%s announces Maximum QoS 0, so it cannot confirm a message", p.broker.URL))
	}
	return connack, sink.Unreachable(err)
}

// Close ends the connection.
func (p *Publisher) Close() {
	if p.client != nil {
		Leave(p.client, mqtt.Success)
		p.client = nil
	}
}

// Failure is the error for a broker's answer to a publish, nil if the broker has taken it.
func Failure(p *mqtt.Publish, code mqtt.ReasonCode) error {
	if !code.Failed() {
		return nil
	}
	err := fmt.Errorf("publish to %.200s: %s (0x%02x)", p.Topic, code, byte(code))
	switch {
	case code == mqtt.PacketTooLarge:
		return sink.Reject(fmt.Errorf("%w: the payload has %d bytes", err, len(p.Payload)))
	case blamesMessage(code):
		return sink.Reject(err)
	case code == mqtt.NotAuthorized:
		return sink.Refuse(err)
	case overloaded(code):
		return &sink.BusyError{Err: err}
	default:
		return err
	}
}

func overloaded(code mqtt.ReasonCode) bool {
	return slices.Contains([]mqtt.ReasonCode{
		mqtt.QuotaExceeded, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.MessageRateTooHigh,
	}, code)
}

func blamesMessage(code mqtt.ReasonCode) bool {
	return slices.Contains([]mqtt.ReasonCode{
		mqtt.MalformedPacket, mqtt.ProtocolError, mqtt.TopicNameInvalid, mqtt.PacketTooLarge,
		mqtt.PayloadFormatInvalid, mqtt.RetainNotSupported,
	}, code)
}
