package queue

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

var _ flow.Commander = (*feed)(nil)

// Command uses the connection of the subscriptions, so they exist before the device can respond.
func (f *feed) Command(ctx context.Context, topic string, payload []byte) error {
	_, err := f.client.Send(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: payload}, 0)
	return err
}
