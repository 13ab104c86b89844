package gateway

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Effective returns when every gateway that is up has the shard's routes as of index (I5). It also waits for
// the routes that the shard's originated commands, up to gate, changed in other shards. It asks the shard's
// leader, and tries again after a failure.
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

// waitOrigin returns nil once messages that a shard originated have reached their topics' shards and their
// subscribers. It fails when ctx is done, and at the latest after the time that a proposal may take. The caller
// must then not acknowledge, because the client's next publish could overtake those messages.
func (gw *Gateway) waitOrigin(ctx context.Context, shard uint32, seqs ...uint64) error {
	if len(seqs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, gw.groups.OutcomeLimit())
	defer cancel()
	for len(seqs) > 0 {
		_, err := gw.groups.AskLeader(ctx, shard, wire.AskWill, wire.Uint(wire.Uint(nil, uint64(shard)), seqs[0]))
		if err == nil {
			seqs = seqs[1:]
			continue
		}
		if local.Sleep(ctx, lane.Retry) != nil {
			return fmt.Errorf("%w: an earlier message of the client is still being routed: %w", session.ErrUnavailable, err)
		}
	}
	return nil
}
