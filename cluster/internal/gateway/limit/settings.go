package limit

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

const (
	// settingsEvery is how often a leader checks for changed settings.
	settingsEvery = 250 * time.Millisecond
	// configureLimit is how long a leader waits for the commit of settings before it checks again.
	configureLimit = 2 * time.Second
)

// FollowSettings applies the cluster's settings to the shards that this node leads, until the node stops. The view
// only tells it when to look: group.Lead.Configure reads the current one.
func (l *Guard) FollowSettings() {
	for local.Sleep(l.Ctx, tick.Until(settingsEvery)) == nil {
		var round sync.WaitGroup
		for _, lead := range l.groups.LedShards() {
			has := lead.State.Settings()
			if has.ControlIndex = 0; has != l.SettingsOf(l.groups.View(), lead.Shard) {
				round.Go(func() { l.configure(lead) })
			}
		}
		round.Wait()
	}
}

func (l *Guard) configure(lead *group.Lead) {
	ctx, cancel := context.WithTimeout(l.Ctx, configureLimit)
	defer cancel()
	if err := lead.Configure(ctx, l.SettingsOf); err != nil {
		l.Log.Debug("could not configure a shard, retrying", zap.Uint32("group", lead.Shard), zap.Error(err))
	}
}

// answerConfigure is the leader's side of group.Set.ConfigureShards.
func (l *Guard) answerConfigure(ctx context.Context, d *wire.Dec) ([]byte, error) {
	lead := l.groups.Leading(uint32(d.Uint()))
	if d.Err() != nil || lead == nil {
		return nil, local.ErrNoLeader
	}
	return nil, lead.Configure(ctx, l.SettingsOf)
}
