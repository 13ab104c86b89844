package group

import (
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
)

// clock is a group's time as this replica sees it. It takes the time from the applied entries, and advances
// it by this node's monotonic clock. Leaders stamp entries with it. So a wrong wall clock has no effect on
// other nodes (I12), and a new leader continues where the last one stopped.
//
// A starting replica knows the time of the last entry, but not the entry's age. If it leads before a new
// entry arrives, the group's time has stood still, and new deadlines count from there. The other replicas
// must adopt that time although their clocks are ahead. Otherwise the next leader would end sessions and fire
// wills too early. A deadline may fire late, but never early.
type clock struct {
	wall func() int64 // this node's wall clock in unix ms; a new group starts from it

	mu   sync.Mutex
	term uint64    // of the leader whose time this is
	base int64     // the group's time in unix ms; 0 if no entry was seen
	at   time.Time // when this replica took base
}

// observe takes the time of an applied entry and the term of the leader that stamped it. Within a term the
// clock follows the least delayed entry, which is the nearest to the leader's clock.
func (c *clock) observe(term uint64, ms int64) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.base == 0 || ms > c.atLocked(now) || term > c.term && !local.Planted("clock-ahead") {
		c.base, c.at = ms, now
	}
	c.term = max(c.term, term)
}

// load takes the time of a state that was read from the disk or from a snapshot.
func (c *clock) load(ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base, c.at = ms, time.Now()
}

// lead notes that this replica stamps the entries of a term, so that they do not set its clock back.
func (c *clock) lead(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.term = max(c.term, term)
}

func (c *clock) atLocked(now time.Time) int64 {
	return c.base + now.Sub(c.at).Milliseconds()
}

// now is the group's time in unix ms. The first leader of a new group starts it
// with its wall clock.
func (c *clock) now() int64 {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.base == 0 {
		c.base, c.at = c.wall(), now
	}
	return c.atLocked(now)
}
