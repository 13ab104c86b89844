package gateway

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Effective returns when every gateway that is up routes what the shard had at
// index (I5), and what the commands that it originated up to gate changed in other
// shards. It asks the shard's leader, and the next one if that fails.
func (gw *Gateway) Effective(ctx context.Context, shard uint32, index, gate uint64) error {
	if local.Planted("suback-before-gateways") {
		return nil
	}
	for {
		_, err := gw.groups.AskLeader(ctx, shard, wire.AskEffective, wire.Uint(wire.Uint(wire.Uint(nil, uint64(shard)), index), gate))
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || gw.Ctx.Err() != nil || !gw.lease.Held() {
			return fmt.Errorf("%w: %w", session.ErrUnavailable, err)
		}
		if err := local.Sleep(ctx, lane.Retry); err != nil {
			return fmt.Errorf("%w: %w", session.ErrUnavailable, err)
		}
	}
}

// originTimeout bounds how long an answer waits for a message that a shard originated: a shard without a majority must not
// keep the clients of others away.
const originTimeout = 2 * time.Second

// waitOrigin returns when messages that a shard originated have reached their topics' shards and their subscribers. For a CONNACK they are
// the will of the client's last connection and what it had released to be retained: what it publishes then comes behind them, "offline"
// of that one, "online" of this one. For a PUBCOMP it is the message, if it is to be retained.
func (gw *Gateway) waitOrigin(ctx context.Context, shard uint32, seqs ...uint64) {
	if len(seqs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	for len(seqs) > 0 {
		_, err := gw.groups.AskLeader(ctx, shard, wire.AskWill, wire.Uint(wire.Uint(nil, uint64(shard)), seqs[0]))
		if err == nil {
			seqs = seqs[1:]
			continue
		}
		if local.Sleep(ctx, lane.Retry) != nil { // what the client says next may come before it
			gw.Log.Info("a client is answered before its will or its retained message is where it belongs", zap.Uint32("shard", shard), zap.Error(err))
			return
		}
	}
}
