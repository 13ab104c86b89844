package lease

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
)

// Lease is a gateway's right to route and acknowledge (INVARIANTS I5, section
// 3). It runs from the moment when a renewal was sent, so that it ends on the
// gateway before the control leader, who counts from the receipt, gives it up.
type Lease struct {
	base  time.Time    // monotonic origin
	until atomic.Int64 // nanoseconds after base; 0 = not held
	heard atomic.Int64 // nanoseconds after base of the last confirmed renewal, 0 for none
}

func New() *Lease { return &Lease{base: time.Now()} }

// Held is checked after a packet was read and before it is matched.
func (l *Lease) Held() bool {
	return int64(time.Since(l.base)) < l.until.Load() || local.Planted("lease-ignored")
}

// Extend sets the end of the lease: sent is when the renewal left.
func (l *Lease) Extend(sent time.Time, length time.Duration) {
	l.heard.Store(max(1, int64(sent.Sub(l.base))))
	l.until.Store(int64(sent.Sub(l.base) + length))
}

// Renew extends a lease that is held. One that has ended stays so, whatever the control leader answers: it may have decided already
// that this node is down, and nobody waits for its table any more.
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

func (l *Lease) Drop() { l.until.Store(0) }
