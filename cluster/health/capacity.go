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
)

// Capacity returns the load of all nodes and shards, with the advised size of the cluster. It needs no quorum.
func (mo *Monitor) Capacity(ctx context.Context) view.Capacity { return mo.load.Capacity(ctx) }

// loadHints returns the alarms about hot shards, overload, expiring certificates and lagging readers. They do not make
// the cluster unhealthy: it still serves its clients, and a rolling upgrade waits for a healthy cluster.
func loadHints(answers map[string]*LocalStatus) (hints []string) {
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		for _, a := range answers[id].Alarms {
			if a.Name == load.AlarmShardHot || a.Name == overload.Alarm || a.Name == alarmExpiring || a.Name == lag.Alarm {
				hints = append(hints, fmt.Sprintf("node %s: alarm %s: %s", id, a.Name, a.Detail))
			}
		}
	}
	return hints
}
