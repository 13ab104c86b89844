package gateway

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// AdmitStream returns a *session.RefusedError if the routes of a new stream would exceed the limits of subscriptions.
func (gw *Gateway) AdmitStream(ctx context.Context, tenant, filter string, partitions int) error {
	if err := gw.limits.AdmitStream(tenant, filter, partitions); err != nil {
		return err
	}
	return gw.keyed.admitPatterns(ctx, tenant, []command.Subscription{{Filter: filter}})
}

// CreateStream creates a stream unless its name is taken. In both cases it returns when every gateway routes to all
// partitions of the stream that has the name.
func (gw *Gateway) CreateStream(ctx context.Context, tenant, name string, c command.StreamConfig) (created bool, err error) {
	c.ID, c.CreatedAt = max(1, rand.Uint64()), gw.Now()
	create := command.Stream{Tenant: tenant, Key: router.StreamKey(name), Op: command.StreamCreate, Config: c}
	if name == router.DelayedStream { // it has no positions
		create.Config.ID = 1 // if a recovery has lost the home, another ID would replace the surviving partitions
	} else if unused, reused, err := gw.streams.UnusedPosition(ctx, tenant, name); err != nil {
		return false, err
	} else if reused {
		create.Base = unused
	}
	return gw.ChangeStream(ctx, &create)
}

// ChangeStream commits a command, and reports whether it had an effect. Except for a cancellation, it waits until
// all partitions and gateways have the change. Errors wrap local.ErrNoLeader, and leave the outcome unknown.
func (gw *Gateway) ChangeStream(ctx context.Context, c *command.Stream) (changed bool, err error) {
	if !gw.Serves() {
		return false, local.ErrNoLeader
	}
	l := gw.LaneOf(c.Tenant, c.Key)
	res, index, err := gw.ProposeThrough(ctx, l, func(dst []byte) []byte { return command.AppendStream(dst, c) }, nil)
	switch {
	case err != nil:
	case res.Code != command.OK && res.Code != command.Occupied && res.Code != command.NoMatch:
		err = fmt.Errorf("shard %d returned %v", l.Answerer(&res).Shard, res.Code)
	case c.Op != command.StreamCancel:
		err = gw.Effective(ctx, l.Answerer(&res).Shard, index, res.Gate)
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	return res.Code == command.OK, nil
}
