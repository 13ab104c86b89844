package payload

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// courtesy paces a large payload on its way through this node. While other messages commit, the payload rests
// after each part and leaves processors and disks to them. A node without replicas sees no commits, so its
// payloads never rest. Only one goroutine at a time may use a courtesy.
type courtesy struct {
	heard *atomic.Uint64 // small entries that replicas here have applied
	seen  uint64
	begun time.Time
	bytes int
}

const (
	// courtesyRest is the length of a rest, as a multiple of the time that the part took.
	courtesyRest = 2
	// courtesyMost bounds a rest, so that a payload keeps above payloadRate.
	courtesyMost = 100 * time.Millisecond
	// courtesySlow is the time for one part from which no rest is needed: the client's network sets the pace.
	courtesySlow = 20 * time.Millisecond
	// courtesyOwn is how many small entries a payload itself may cause in the time of a part.
	courtesyOwn = 2
)

// restAfter says how long to rest after a part that took some time.
func (c *courtesy) restAfter(took time.Duration) time.Duration {
	heard := c.heard.Load()
	others := heard - c.seen
	c.seen = heard
	if others <= courtesyOwn {
		return 0
	}
	return min(courtesyRest*took, courtesyMost)
}

// passed is called with each piece that has gone through the socket of a client. It says how long to rest
// now.
func (c *courtesy) passed(bytes int) time.Duration {
	if c.bytes += bytes; c.bytes < command.PartSize {
		return 0
	}
	now := time.Now()
	took := now.Sub(c.begun)
	rest := c.restAfter(took)
	if took >= courtesySlow { // also true for the first part, whose start is unknown
		rest = 0
	}
	c.bytes, c.begun = 0, now.Add(rest)
	return rest
}
