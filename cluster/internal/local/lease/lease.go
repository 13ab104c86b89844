package lease

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// Lease is a gateway's node lease, its right to serve clients, together with its routing lease (routing.go).
// The gateway counts both from the sending of a renewal, and the control leader from the receipt. So they
// expire on the gateway first (I5).
type Lease struct {
	base  time.Time    // monotonic origin
	until atomic.Int64 // nanoseconds after base; 0 = not held
	heard atomic.Int64 // nanoseconds after base of the last confirmed renewal, 0 for none
	// routing is the end of the routing lease, in nanoseconds after base; 0 = dropped.
	routing atomic.Int64
}

// New returns a Lease that is not held.
func New() *Lease { return &Lease{base: time.Now()} }

// Held reports whether the node lease is valid now.
func (l *Lease) Held() bool {
	return int64(time.Since(l.base)) < l.until.Load() || local.Planted("lease-ignored")
}

// Extend sets the end of the lease: sent is when the renewal left.
func (l *Lease) Extend(sent time.Time, length time.Duration) {
	l.heard.Store(max(1, int64(sent.Sub(l.base))))
	l.until.Store(int64(sent.Sub(l.base) + length))
}

// Renew extends the lease if it is held, and reports whether it was. An ended lease stays ended, whatever the
// control leader answers. The leader may have declared this node down already, and then no shard waits for
// its routing table.
func (l *Lease) Renew(sent time.Time, length time.Duration) bool {
	if !l.Held() {
		return false
	}
	l.Extend(sent, length)
	return true
}

// Age is how long ago the last confirmed renewal left, negative if there was none.
func (l *Lease) Age() time.Duration {
	heard := l.heard.Load()
	if heard == 0 {
		return -1
	}
	return time.Since(l.base) - time.Duration(heard)
}

// Drop ends both leases at once.
func (l *Lease) Drop() {
	l.until.Store(0)
	l.DropRouting()
}
