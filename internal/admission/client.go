package admission

import "time"

// A client is quiet while it publishes at most once per quietInterval, with bursts of quietBurst.
const (
	quietInterval = 100 * time.Millisecond
	quietBurst    = 20 * quietInterval
)

// Rate tracks the publishes of one client. Its times are offsets on any monotonic clock. The zero value is a quiet
// client.
type Rate struct {
	until time.Duration // when a quiet client would have sent as much
}

// Add counts a publish.
func (r *Rate) Add(now time.Duration, cost int) {
	r.until = min(max(r.until, now)+time.Duration(cost)*quietInterval, now+2*quietBurst)
}

// busyBacklog is the number of publishes that only a busy client accumulates during one wait.
const busyBacklog = 8

// Waited records how many publishes a client has waiting behind the one that was just admitted. Add alone would
// take a client for quiet once overload has slowed it down enough.
func (r *Rate) Waited(now time.Duration, backlog int) {
	if backlog >= busyBacklog {
		r.until = now + 2*quietBurst
	}
}

// Class returns the class of the client's next publish.
func (r *Rate) Class(now time.Duration) Class {
	if r.until-now >= quietBurst {
		return BusyPublish
	}
	return Publish
}

const (
	// ShortWait is how long a new connection may wait in one queue while clients give up. It passes two queues,
	// and most clients wait at least 5 s.
	ShortWait = 1500 * time.Millisecond
	// impatientTicks is how long one client that gave up keeps the queues short.
	impatientTicks = 300
)

// GaveUp records that a client disconnected while its CONNECT waited for admission.
func (c *Controller) GaveUp() { c.impatient.Store(impatientTicks) }

// Shedding reports whether a connection that has waited for ShortWait should be closed. If a queue is longer than
// its clients wait, each of them gives up just as it is admitted, and none connects.
func (c *Controller) Shedding() bool { return c != nil && c.impatient.Load() > 0 }
