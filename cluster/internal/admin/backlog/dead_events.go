package backlog

import (
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// announceEvery is the shortest time between two events of one node about one queue.
	announceEvery = time.Minute
	// A sample causes at most maxEvents events, and maxTenantEvents for one tenant, so that a tenant with
	// thousands of queues delays no other. The remaining queues are announced after later samples.
	maxEvents, maxTenantEvents = 50, 5
)

// deadEnd identifies the newest dead letter that a partition has received. Unlike the number of dead letters, it
// also changes if a retried job fails again between two samples.
type deadEnd struct {
	key         string
	number, end uint64
}

// announcement is the content of an event about one queue.
type announcement struct {
	queue command.SessionKey
	count uint64
	ends  []deadEnd
	at    time.Time
}

// announcer logs queue.dead_letters, which the node's event log turns into an event. It holds the latest
// announcement of each queue that has dead letters or was announced within announceEvery.
type announcer map[command.SessionKey]announcement

// announce is given all partitions with dead letters that this node leads.
func (a announcer) announce(lg *zap.Logger, dead []queue, now time.Time) {
	current := map[command.SessionKey]*announcement{}
	var due []*announcement
	for i := range dead {
		q, key := &dead[i], dead[i].Key
		key.ClientID, _ = router.CutPartition(key.ClientID)
		next := current[key]
		if next == nil {
			next = &announcement{queue: key, at: now}
			current[key], due = next, append(due, next)
		}
		next.count += q.DeadLetters
		next.ends = append(next.ends, deadEnd{q.Key.ClientID, q.Number, q.DeadLetterEnd})
	}
	maps.DeleteFunc(a, func(key command.SessionKey, last announcement) bool {
		return current[key] == nil && now.Sub(last.at) >= announceEvery
	})
	due = slices.DeleteFunc(due, func(next *announcement) bool { return !a.isDue(next) })
	slices.SortStableFunc(due, func(x, y *announcement) int { return a[x.queue].at.Compare(a[y.queue].at) })
	events, ofTenant := 0, map[string]int{}
	for _, next := range due {
		if ofTenant[next.queue.Tenant]++; ofTenant[next.queue.Tenant] > maxTenantEvents {
			continue
		}
		a[next.queue] = *next
		q := deadPartition(next.queue, next.count)
		lg.Warn("a declared queue has dead letters", zap.String("event", "queue.dead_letters"),
			zap.String("tenant", next.queue.Tenant), zap.String("queue", q.Name), zap.String("filter", q.Filter),
			zap.Uint64("dead_letters", q.DeadLetters))
		if events++; events == maxEvents {
			return
		}
	}
}

// isDue reports whether a queue has received dead letters since its last event, and that event is old enough.
func (a announcer) isDue(next *announcement) bool {
	last := a[next.queue]
	return next.at.Sub(last.at) >= announceEvery &&
		slices.ContainsFunc(next.ends, func(e deadEnd) bool { return !slices.Contains(last.ends, e) })
}
