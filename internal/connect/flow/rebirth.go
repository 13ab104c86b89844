package flow

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/decode"
)

// Commander is a Feed that can publish to its source with QoS 0.
type Commander interface {
	Command(ctx context.Context, topic string, payload []byte) error
}

// requestRebirths asks for the Sparkplug birth certificates that the rule has lacked.
func (d *delivery) requestRebirths(entries []*entry) {
	source, ok := d.feed.(Commander)
	if !ok || !d.Connector.RequestRebirth {
		return
	}
	for _, e := range entries {
		missing, ok := errors.AsType[*decode.NoBirthError](e.record.Rejected)
		if !ok {
			continue
		}
		topic, payload, due := d.rebirths.Request(missing, time.Now())
		if !due {
			continue
		}
		send := func(ctx context.Context) error { return source.Command(ctx, topic, payload) }
		if err := d.once(context.Background(), send); err != nil {
			d.Log.Warn("cannot request a rebirth", zap.String("event", "connector.rebirth_failed"),
				zap.String("topic", topic), zap.Error(err))
			return
		}
		d.Log.Info("requested a rebirth", zap.String("event", "connector.rebirth_requested"),
			zap.String("topic", topic))
	}
}
