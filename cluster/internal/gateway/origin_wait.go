package gateway

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// maxOriginBatch limits the messages in one request to a shard's leader.
const maxOriginBatch = 4096

// errUnrouted fails a publish that is committed, but has not reached all its subscribers in time. Its shard
// still routes it.
var errUnrouted = fmt.Errorf("%w: the message has not reached all its subscribers", local.ErrNoLeader)

// originWaits collects the acknowledgements that wait for a shard to route their messages. A lane reports many
// results at once, and these share one goroutine and one request. The publishers' in-flight windows and the
// timeout bound their number.
type originWaits struct {
	mu   sync.Mutex
	open map[originBatchKey]*[]originWaiter // batches whose goroutine has not started yet

	pausedAt atomic.Pointer[time.Time] // when a leader last replied that a backup has paused it
}

// extension returns how much longer a wait may last that has reached its limit. The limit starts again after a
// backup's pause, so that a slow backup disconnects no publisher.
func (w *originWaits) extension(limit time.Duration) time.Duration {
	if at := w.pausedAt.Load(); at != nil {
		return limit - time.Since(*at)
	}
	return 0
}

type originBatchKey struct {
	shard uint32
	limit time.Duration
}

type originWaiter struct {
	seq  uint64
	done func(error)
}

// awaitOrigin calls done when a message that a shard has originated has reached all its targets, or with an
// error after limit. It does not block.
func (gw *Gateway) awaitOrigin(shard uint32, seq uint64, limit time.Duration, done func(error)) {
	w, key := &gw.waits, originBatchKey{shard, limit}
	w.mu.Lock()
	defer w.mu.Unlock()
	if batch := w.open[key]; batch != nil && len(*batch) < maxOriginBatch {
		*batch = append(*batch, originWaiter{seq, done})
		return
	}
	if w.open == nil {
		w.open = map[originBatchKey]*[]originWaiter{}
	}
	batch := &[]originWaiter{{seq, done}}
	w.open[key] = batch
	gw.Go(func() {
		w.mu.Lock()
		if w.open[key] == batch {
			delete(w.open, key)
		}
		w.mu.Unlock()
		gw.awaitOriginBatch(key, *batch)
	})
}

func (gw *Gateway) awaitOriginBatch(key originBatchKey, batch []originWaiter) {
	for left := key.limit; len(batch) > 0 && left > 0 && gw.Ctx.Err() == nil; left = gw.waits.extension(key.limit) {
		batch = gw.completeRouted(key.shard, batch, left)
	}
	for _, w := range batch {
		w.done(errUnrouted)
	}
}

// completeRouted completes the waiters whose messages are routed within limit, and returns the others.
func (gw *Gateway) completeRouted(shard uint32, batch []originWaiter, limit time.Duration) []originWaiter {
	ctx, cancel := context.WithTimeout(gw.Ctx, limit)
	defer cancel()
	for len(batch) > 0 && ctx.Err() == nil {
		routed, err := gw.askRouted(ctx, shard, batch)
		if err != nil {
			_ = local.Sleep(ctx, lane.Retry) // the loop checks ctx
			continue
		}
		rest := batch[:0]
		for _, w := range batch {
			if routed.Bool() {
				w.done(nil)
			} else {
				rest = append(rest, w)
			}
		}
		batch = rest
	}
	return batch
}

// askRouted returns one truth value for each waiter. Values that the reply lacks read as false.
func (gw *Gateway) askRouted(ctx context.Context, shard uint32, batch []originWaiter) (wire.Dec, error) {
	req := wire.Uint(wire.Uint(nil, uint64(shard)), uint64(len(batch)))
	for _, w := range batch {
		req = wire.Uint(req, w.seq)
	}
	resp, err := gw.groups.AskLeader(ctx, shard, wire.AskRouted, req)
	d := wire.Dec{B: resp}
	if paused := d.Bool(); paused {
		now := time.Now()
		gw.waits.pausedAt.Store(&now)
	}
	return d, err
}
