package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// configureTimeout bounds ConfigureShards. It outlasts the election of a shard's leader.
const configureTimeout = 5 * time.Second

// errLevelAhead lasts until a control group that was recovered from an older log has raised its level again.
var errLevelAhead = errors.New("the shard has a higher feature level than the control group")

// Configure commits the settings that settingsOf derives from the current view. Without an error, the shard has
// these settings or newer ones.
func (l *Lead) Configure(ctx context.Context, settingsOf func(*state.ControlView, uint32) command.ShardSettings) error {
	// One call at a time, because ControlIndex orders nothing while it is ahead of the control log.
	select {
	case l.configuring <- struct{}{}:
		defer func() { <-l.configuring }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	has := l.State.Settings() // before the view, which is then at least as new
	v, err := l.gs.CurrentView(ctx)
	if local.Planted("settings-from-old-view") {
		v, err = l.gs.View(), nil
	}
	if err != nil {
		return err
	}
	want := settingsOf(v, l.Shard)
	if has.FeatureLevel > want.FeatureLevel {
		return errLevelAhead
	}
	// A recovery from quorum loss can leave the control log shorter than the one that configured the shard.
	want.ControlIndex = has.ControlIndex
	done := make(chan error, 1)
	l.proposeThen(appendConfigure(v, want), func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// appendConfigure encodes settings that were derived from v.
func appendConfigure(v *state.ControlView, set command.ShardSettings) []byte {
	if v.FeatureLevel >= local.FeatureCurrentView {
		set.ControlIndex = max(set.ControlIndex, v.Index)
	}
	return command.AppendConfigure(nil, &command.Configure{Settings: set, KeepParked: true})
}

// ConfigureShards returns nil once every shard has the settings that the control group had committed before the
// call. Shard leaders also follow the settings by themselves, so an error does not prevent the change. Below
// local.FeatureCurrentView it does not wait for them.
func (gs *Set) ConfigureShards(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, configureTimeout)
	defer cancel()
	for done := uint32(0); ; {
		v, err := gs.CurrentView(ctx) // again after each round, because a split may have added a shard
		switch {
		case err == nil && (v.Shards == done || v.FeatureLevel < local.FeatureCurrentView):
			return nil
		case err == nil:
			if late := gs.configureRange(ctx, done+1, v.Shards); len(late) > 0 {
				return fmt.Errorf("%w: the shards %v have not confirmed the settings", local.ErrNoLeader, late)
			}
			done = v.Shards
		case local.Sleep(ctx, lane.Retry) != nil:
			return fmt.Errorf("%w of the control group: %w", local.ErrNoLeader, err)
		}
	}
}

// configureRange asks the leaders of the shards from first to last, and returns the shards that did not confirm.
func (gs *Set) configureRange(ctx context.Context, first, last uint32) []uint32 {
	late := make([]uint32, last+1)
	var wg sync.WaitGroup
	for shard := first; shard <= last; shard++ {
		wg.Go(func() {
			for late[shard] = shard; ctx.Err() == nil; _ = local.Sleep(ctx, lane.Retry) {
				if _, err := gs.AskLeader(ctx, shard, wire.AskConfigure, wire.Uint(nil, uint64(shard))); err == nil {
					late[shard] = 0
					return
				}
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(late, func(shard uint32) bool { return shard == 0 })
}
