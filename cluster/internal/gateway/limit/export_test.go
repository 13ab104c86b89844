package limit

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// Evict runs one round of evictions at a grade of the stored state, and counts them in reg. The round times out
// at once, so the caller waits for the commit.
func Evict(groups *group.Set, reg prometheus.Registerer, grade fitness.Stored, offline time.Duration) {
	l := &Guard{Node: groups.Node, groups: groups, met: newLimitMetrics(reg, new(resource.Pool))}
	l.stored.worst.Store(uint32(grade))
	l.evict(offline, 0)
}
