package session

import (
	"context"
	"errors"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// DelayLimiter is an optional interface of a Delayer.
type DelayLimiter interface {
	// CheckDelay returns an error if a topic has a longer delay than the cluster allows. It does not block.
	CheckDelay(topic []byte) error
}

// prepareDelayed precedes a publish to $delayed/ that has passed checkPublish. After an error, the cluster is
// unavailable.
func (n *node) prepareDelayed(ctx context.Context, tenant string, topic []byte) (*refusal, error) {
	if r := n.checkDelay(topic); r != nil {
		return r, nil
	}
	refused := &RefusedError{Code: mqtt.ImplementationSpecificError, Msg: "delayed publishes are not available"}
	if n.delayer != nil {
		ctx, cancel := context.WithTimeout(ctx, n.cfg.BackendTimeout)
		defer cancel()
		if err := n.delayer.PrepareDelayed(ctx, tenant); !errors.As(err, &refused) {
			return nil, err
		}
	}
	return &refusal{code: refused.Code, label: refusedNoDelays, closes: closeRefused, msg: refused.Msg}, nil
}

func (n *node) checkDelay(topic []byte) *refusal {
	if l, ok := n.delayer.(DelayLimiter); ok {
		if err := l.CheckDelay(topic); err != nil {
			return &refusal{code: mqtt.TopicNameInvalid, label: refusedLongDelay, closes: closeRefused, msg: err.Error()}
		}
	}
	return nil
}
