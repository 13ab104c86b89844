package quota

import "context"

// MaySubscribe reports whether a tenant has room for one more subscription, and reserves it if so. It serves
// sessions without a connection, which have no seat.
func (b *Book) MaySubscribe(ctx context.Context, tenant string) bool {
	return b.account(tenant).Subscribe(ctx, 1) == 1
}
