package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// prepareDelayed precedes a publish to $delayed/ that has passed checkPublish. After an error, the cluster is
// unavailable.
func (n *node) prepareDelayed(ctx context.Context, tenant string, topic []byte) (*refusal, error) {
	if err := n.be.Publisher.CheckDelay(topic); err != nil {
		return &refusal{code: mqtt.TopicNameInvalid, label: refusedLongDelay, closes: closeRefused, msg: err.Error()}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.BackendTimeout)
	defer cancel()
	return nil, n.be.Publisher.PrepareDelayed(ctx, tenant)
}
