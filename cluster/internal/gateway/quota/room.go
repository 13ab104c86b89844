package quota

import (
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// FreeInboxBytes returns how far a tenant is below quota.inbox_bytes, or math.MaxUint64 without that quota.
func (b *Book) FreeInboxBytes(tenant string) uint64 {
	if !b.cluster.View().Roster.HasTenants() {
		return math.MaxUint64
	}
	a := b.account(tenant)
	limit := a.Limits()[command.QuotaInboxBytes]
	if limit == 0 {
		return math.MaxUint64
	}
	return limit - min(limit, a.usage(b.node.Ctx, time.Now().Add(-countLasts)).InboxBytes)
}
