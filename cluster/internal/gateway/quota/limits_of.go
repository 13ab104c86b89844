package quota

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// Allow reports whether the rates of a tenant have room for a publish that cannot wait, and counts it.
func (b *Book) Allow(tenant string, bytes int) bool {
	a := b.account(tenant)
	if !a.allow(bytes) {
		return false
	}
	a.Count(1, bytes)
	return true
}

// TenantLimits implements session.Quotas.
func (b *Book) TenantLimits(tenant string) *[command.LimitCount]uint64 {
	return b.account(tenant).Limits()
}
