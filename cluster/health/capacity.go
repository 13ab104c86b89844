package health

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/lag"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/load"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/overload"
	"github.com/flotilla-mqtt/flotilla/cluster/limit"
)

// Capacity returns the load of all nodes and shards, with the advised size of the cluster. It needs no quorum.
func (mo *Monitor) Capacity(ctx context.Context) view.Capacity { return mo.load.Capacity(ctx) }

// loadHints returns the alarms about hot shards, overload, expiring certificates, lagging readers and stored state.
// They do not make the cluster unhealthy: it still serves its clients, and a rolling upgrade waits for a healthy cluster.
func loadHints(answers map[string]*LocalStatus) (hints []string) {
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		for _, a := range answers[id].Alarms {
			if slices.Contains([]string{load.AlarmShardHot, overload.Alarm, alarmExpiring, lag.Alarm, limit.AlarmStateFilling}, a.Name) {
				hints = append(hints, fmt.Sprintf("node %s: alarm %s: %s", id, a.Name, a.Detail))
			}
		}
	}
	return hints
}
