package session

import (
	"context"
	"errors"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// prepareDelayed precedes a publish to $delayed/ that has passed checkPublish. After an error, the cluster is
// unavailable.
func (n *node) prepareDelayed(ctx context.Context, tenant string) (*refusal, error) {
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
