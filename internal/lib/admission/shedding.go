package admission

import "time"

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
