package admission

import "time"

// A client is streaming while it is more than streamBurst publishes ahead of one per Tick.
const streamBurst = 20

// Rate tells whether a client is streaming. Its times are offsets on any monotonic clock. The zero value has
// published nothing.
type Rate struct {
	until uint32 // the tick at which one publish per tick would have added up to as many
}

// Add counts a publish.
func (r *Rate) Add(now time.Duration) {
	tick := uint32(now / Tick)
	r.until = min(max(r.until, tick)+1, tick+2*streamBurst)
}

// Streaming reports whether the client has recently exceeded the rate. That ends at most 2 s after its last publish.
func (r *Rate) Streaming(now time.Duration) bool { return r.until > uint32(now/Tick)+streamBurst }
