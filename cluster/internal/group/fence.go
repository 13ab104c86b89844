package group

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// fenceAfter is how long a SUBACK waits for a gateway before the shard's leader asks whether that gateway's
// routing lease has expired. It is also the interval of these requests.
const fenceAfter = 40 * time.Millisecond

// fenceLate lets SUBACKs pass gateways that do not confirm routes and hold no routing lease. It runs until
// leadership ends, and is idle while nobody waits.
func (l *Lead) fenceLate(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.waiting:
		}
		for again := true; again; again = l.feed.Waiting() {
			_, due := l.feed.Reached()
			if local.Sleep(ctx, fenceAfter) != nil {
				return
			}
			if l.feed.Waiting() {
				l.fence(ctx, l.feed.Lacking(due))
			}
		}
	}
}

// fence asks the control leader to keep gateways from routing until they have the current routes.
func (l *Lead) fence(ctx context.Context, late map[string]uint64) {
	if len(late) == 0 {
		return
	}
	_, last := l.feed.Reached()
	ctx, cancel := context.WithTimeout(ctx, ask.Timeout)
	defer cancel()
	fence := lease.Fence{Shard: l.Shard, Index: last, Gateways: late}
	resp, err := l.gs.AskLeader(ctx, 0, wire.AskFence, fence.Append(nil))
	if err == nil {
		fence, err = lease.DecodeFence(resp)
	}
	if err != nil {
		l.gs.Log.Debug("could not fence lagging gateways", zap.Uint32("group", l.Shard), zap.Error(err))
		return
	}
	l.feed.Excuse(fence.Gateways, last)
}
