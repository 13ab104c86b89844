package state

import (
	"cmp"
	"strings"
)

type retainedByExpiry struct{}

func (retainedByExpiry) position(r *retained) *int { return &r.place }

func (retainedByExpiry) less(a, b *retained) bool {
	if a.expiresAt != b.expiresAt {
		return a.expiresAt < b.expiresAt
	}
	return cmp.Or(strings.Compare(a.tenant.name, b.tenant.name), strings.Compare(a.topic, b.topic)) < 0
}

// nextExpiry returns the earliest time at which a message expires, or 0.
func (rs *retainedStore) nextExpiry() int64 {
	if len(rs.expiring) == 0 {
		return 0
	}
	return rs.expiring[0].expiresAt
}

// expire drops up to limit expired messages, and returns their number.
func (rs *retainedStore) expire(now int64, limit int) (n uint64) {
	for ; n < uint64(limit) && len(rs.expiring) > 0 && rs.nextExpiry() <= now; n++ {
		rs.drop(rs.expiring[0])
	}
	return n
}
