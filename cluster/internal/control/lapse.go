package control

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// answerLapse handles wire.AskLapse. It commits nothing, because a gateway notices the expiry of its routing
// lease itself, and then checks the owner of each session before it publishes for it again.
func (c *Control) answerLapse(ctx context.Context, d *wire.Dec) ([]byte, error) {
	node, l := d.String(), c.lead.Load()
	if err := d.Err(); err != nil {
		return nil, err
	}
	if l == nil {
		return nil, errNotControlLeader
	}
	now := time.Now()
	expired, overdue := l.routing.Expired(node, now), l.routing.Overdue(node, now, c.groups.LeaseRenew())
	if expired {
		// A deposed leader does not know what its successor has granted.
		if err := l.confirm(ctx); err != nil {
			return nil, err
		}
		if c.lead.Load() != l {
			return nil, errNotControlLeader
		}
	}
	return wire.Bool(wire.Bool(nil, expired), overdue), nil
}
