package payload

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// courtesy paces a large payload on its way through this node. While others' messages commit it rests after each part,
// so that processors and disks are theirs meanwhile. It is for one goroutine at a time. A node without replicas hears
// of no commits, and rests for nobody.
type courtesy struct {
	heard *atomic.Uint64 // small entries that replicas here have applied
	seen  uint64
	begun time.Time
	bytes int
}

const (
	// courtesyRest is how long a payload rests after a part, in times of what the part took.
	courtesyRest = 2
	// courtesyMost bounds a rest, so that a payload keeps above payloadRate.
	courtesyMost = 100 * time.Millisecond
	// courtesySlow is where the network of a client paces its payload already.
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

// passed is called with each piece that has gone through the socket of a client. It says how long to rest now.
func (c *courtesy) passed(bytes int) time.Duration {
	if c.bytes += bytes; c.bytes < command.PartSize {
		return 0
	}
	now := time.Now()
	took := now.Sub(c.begun)
	rest := c.restAfter(took)
	if took >= courtesySlow { // also after the first: nobody knows when that began
		rest = 0
	}
	c.bytes, c.begun = 0, now.Add(rest)
	return rest
}
