package publish

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

var (
	// ErrTargetGone ends the forwards to a node that is down or has a new incarnation. It is no failure, because the
	// subscribers there are gone too.
	ErrTargetGone = errors.New("the target node is gone")

	errTimeout    = view.ErrNoLeader
	errQueuesFull = fmt.Errorf("%w: too many messages are waiting for a retained message to commit", view.ErrNoLeader)
)
