package lease

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// Routes reports whether the gateway may match a publish that it has just read: it holds both leases.
func (l *Lease) Routes() bool { return l.routesAt(time.Since(l.base)) }

// RoutesFor reports whether the routing lease covers a publish that was read at the given time. It may have
// expired since. A SUBACK that did not wait for this gateway left after that expiry, and so after the publish.
// A gateway whose renewals take longer than the lease therefore still makes progress.
func (l *Lease) RoutesFor(read time.Time) bool { return l.routesAt(read.Sub(l.base)) }

func (l *Lease) routesAt(at time.Duration) bool {
	if int64(at) >= l.until.Load() {
		return local.Planted("lease-ignored")
	}
	until := l.routing.Load()
	return int64(at) < until || until != 0 && local.Planted("routing-lease-ignored") || local.Planted("lease-ignored")
}

// ExtendRouting sets the end of the routing lease, which may have expired. It returns for how long it was
// expired, or 0 if it was valid or dropped.
func (l *Lease) ExtendRouting(sent time.Time, length time.Duration) (gap time.Duration) {
	old := l.routing.Swap(int64(sent.Sub(l.base) + length))
	if old == 0 {
		return 0
	}
	return max(0, time.Since(l.base)-time.Duration(old))
}

// DropRouting ends the routing lease at once.
func (l *Lease) DropRouting() { l.routing.Store(0) }

// Left returns what remains of the node lease and of the routing lease.
func (l *Lease) Left() (node, routing time.Duration) {
	now := time.Since(l.base)
	return max(0, time.Duration(l.until.Load())-now), max(0, time.Duration(l.routing.Load())-now)
}
