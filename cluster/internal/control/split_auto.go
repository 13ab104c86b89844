package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/load"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// autoEvery is how often the control leader looks for a shard to split while split.auto is on.
	autoEvery = 10 * time.Second
	// autoBackoff is how long split.auto rests after a split has failed or was cancelled. It is also the
	// interval between warnings about a split that it may not start.
	autoBackoff = 10 * time.Minute
)

// autoSplit is a split that split.auto wants.
type autoSplit struct {
	shard uint32
	why   string
}

// splitAutomatically starts the first split that split.auto wants and that passes the checks of an operator's
// request. It never accepts a long pause.
func (r *reconciler) splitAutomatically(ctx context.Context, v *state.ControlView) {
	if v.Settings[setting.KeySplitAuto] != "true" || time.Since(r.autoLooked) < autoEvery {
		return
	}
	r.autoLooked = time.Now()
	if r.c.guardExclusive(v) != nil || autoRests(v, r.c.Now()) {
		return
	}
	for _, want := range autoSplits(v, func(shard uint32) (load.Shard, error) { return load.OfShard(ctx, r.c.groups, shard) }) {
		_, err := r.c.beginSplits(ctx, r.l, splitRequest{Do: splitOne, Shard: want.shard, Reason: "split.auto: " + want.why})
		if err == nil {
			r.c.Log.Info("split.auto splits a shard", zap.Uint32("group", want.shard), zap.String("why", want.why))
			return
		}
		if ctx.Err() == nil && time.Since(r.autoWarned) > autoBackoff {
			r.autoWarned = time.Now()
			r.c.Log.Warn("split.auto cannot split a shard", zap.Uint32("group", want.shard), zap.String("why", want.why), zap.Error(err))
		}
	}
}

// autoRests reports whether the last split failed or was cancelled a short while ago.
func autoRests(v *state.ControlView, now int64) bool {
	for _, op := range slices.Backward(v.Operations) {
		if splits(&op) {
			return op.State != command.OperationDone && max(now-op.UpdatedAt, op.UpdatedAt-now) < autoBackoff.Milliseconds()
		}
	}
	return false
}

// autoSplits returns the shards that are too large or too busy, and then the widest one if the stores need more
// shards.
func autoSplits(v *state.ControlView, loadOf func(shard uint32) (load.Shard, error)) (out []autoSplit) {
	for shard := uint32(1); shard <= v.Shards; shard++ {
		l, err := loadOf(shard)
		if err != nil {
			return nil // a cluster with a silent shard is not split
		}
		if why := l.SplitReason(); why != "" {
			out = append(out, autoSplit{shard, why})
		}
	}
	stores, p := uint32(0), &placement.Placer{View: v}
	for id := range v.Nodes {
		if p.Hosts(id) {
			stores++
		}
	}
	if v.Shards < load.ShardsPerStore*stores {
		out = append(out, autoSplit{widest(v), fmt.Sprintf("%s for %d store nodes", hasShards(v), stores)})
	}
	return out
}
