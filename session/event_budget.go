package session

import (
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"
)

// A denial or a delay costs a client no commit, so clients can cause them faster than any other event. Without a
// limit, they would push the connects and disconnects of all tenants out of the node's event buffer before a
// webhook has read them. These are the limits for each type of event in one repeatAfter.
const eventsPerClient, eventsPerTenant = 10, 1000

// eventBudget counts events by a hash of their source. Sources that collide share their limit. The upper half
// of a slot is the number of an interval, and the lower half is the count in that interval.
type eventBudget [1024]atomic.Uint64

// take counts an event, unless its source has reached the limit.
func (b *eventBudget) take(source uint64, now int64, limit uint32) bool {
	slot, first := &b[source%uint64(len(b))], uint64(now/int64(repeatAfter))<<32
	for {
		old := slot.Load()
		count := max(old, first)
		if uint32(count) >= limit {
			return false
		}
		if slot.CompareAndSwap(old, count+1) {
			return true
		}
	}
}

// emitLimited is emit for an event that counts toward the limits of its client and its tenant.
func (e *events) emitLimited(ev event, id *Identity, now int64, fields []zap.Field) {
	tenant := xxhash.Sum64String(string(ev)) + xxhash.Sum64String(id.Tenant)
	if e.clients.take(tenant^xxhash.Sum64String(id.ClientID), now, eventsPerClient) && e.tenants.take(tenant, now, eventsPerTenant) {
		e.emit(ev, fields)
	}
}
