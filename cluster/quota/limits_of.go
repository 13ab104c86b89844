package quota

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

var _ session.Pacer = (*Book)(nil)

// TenantLimits implements session.Pacer.
func (b *Book) TenantLimits(tenant string) *[command.LimitCount]uint64 {
	return b.account(tenant).Limits()
}
