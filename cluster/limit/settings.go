package limit

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// settingsEvery is how often a leader checks for changed settings.
	settingsEvery = 250 * time.Millisecond
	// configureAgain is how long a leader waits before it proposes settings again.
	configureAgain = 2 * time.Second
)

// FollowSettings applies the cluster's settings to the shards that this node leads, until the node stops.
func (l *Guard) FollowSettings() {
	asked := map[uint32]time.Time{}
	for local.Sleep(l.Ctx, settingsEvery) == nil {
		v := l.groups.View()
		for _, lead := range l.groups.LedShards() {
			want := l.SettingsOf(v, lead.Shard)
			has := lead.State.Settings() // newer than the view while this node replays the control log
			stale := has.Guarantees && !want.Guarantees || has.FeatureLevel > want.FeatureLevel
			if has == want || stale || time.Since(asked[lead.Shard]) < configureAgain {
				continue
			}
			asked[lead.Shard] = time.Now()
			lead.Propose(command.AppendConfigure(nil, &command.Configure{Settings: want, KeepParked: v.FeatureLevel >= local.FeatureDropFew}))
		}
	}
}
