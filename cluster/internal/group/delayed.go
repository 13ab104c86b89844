package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A Tick names at most tenantFullFilters filters of tenantFullBytes for each tenant, and about tickFullBytes in all.
// Delayed messages can overfill the queues that are left out.
const tenantFullFilters, tenantFullBytes, tickFullBytes = 64, 8 << 10, 128 << 10

// QueueWatcher is a Gateway that knows the full queues of all shards.
type QueueWatcher interface {
	// RefusingQueues returns a new slice with the filters of the queues that refuse publishes.
	RefusingQueues() []state.FullFilter
}

// fullQueues returns command.Tick.Full for the tenants of state.Shard.DelayedHolds.
func (l *Lead) fullQueues(held map[string][]string) command.FullQueues {
	w, ok := l.gs.gateway.(QueueWatcher)
	if !ok || len(held) == 0 {
		return ""
	}
	return encodeFull(slices.DeleteFunc(w.RefusingQueues(), func(f state.FullFilter) bool {
		_, delays := held[f.Tenant]
		return !delays
	}))
}

// encodeFull prefers short filters, which tend to match more topics.
func encodeFull(list []state.FullFilter) command.FullQueues {
	slices.SortFunc(list, func(a, b state.FullFilter) int {
		return cmp.Or(cmp.Compare(len(a.Filter), len(b.Filter)), cmp.Compare(a.Filter, b.Filter), cmp.Compare(a.Tenant, b.Tenant))
	})
	var full []byte
	filters, bytes := map[string]int{}, map[string]int{}
	for _, f := range slices.Compact(list) {
		filters[f.Tenant]++
		bytes[f.Tenant] += len(f.Filter)
		if filters[f.Tenant] <= tenantFullFilters && bytes[f.Tenant] <= tenantFullBytes && len(full) < tickFullBytes {
			full = append(full, command.FullQueue(f.Tenant, f.Filter)...)
		}
	}
	return command.FullQueues(full)
}

// mayResumeDelayed reports whether a Tick would release delayed messages that have waited for a full queue.
func (l *Lead) mayResumeDelayed(now int64) bool {
	held, at := l.State.DelayedHolds()
	holds := 0
	for _, filters := range held {
		holds += len(filters)
	}
	if holds == 0 || at > now {
		return false
	}
	full := l.fullQueues(held).ByTenant()
	for tenant, filters := range held {
		if slices.ContainsFunc(filters, func(f string) bool { return !slices.Contains(full[tenant], f) }) {
			return true
		}
	}
	return false
}

// reportOrigins returns a function that proposes the pump's confirmations within wait. The next due delayed messages
// may be waiting for them.
func (l *Lead) reportOrigins(wait time.Duration) func(cmds []byte, done func(error)) {
	return func(cmds []byte, done func(error)) {
		l.proposeWithin(cmds, wait, func(err error) {
			if done(err); err == nil && l.State.Releasing() {
				l.Wake()
			}
		})
	}
}
