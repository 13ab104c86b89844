package group

import (
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

const (
	// contactEvery is how often the clocks look for evidence of a quorum.
	contactEvery = 250 * time.Millisecond
	// minOutage is the least clock.maxGap. It must be well above contactEvery.
	minOutage = time.Second
	// maxSilence is how far a clock runs beyond the last applied entry. A shard that has not even applied a tick
	// by then cannot commit, whatever its heartbeats say.
	maxSilence = tellTimeEvery + 2*time.Second
)

// clock is a shard's time as this replica sees it. It takes the time from the applied entries, and advances it
// by this node's monotonic clock while there is a quorum. Leaders stamp entries with it. So a wrong wall clock has
// no effect (I12), and a new leader continues where the last one stopped. DESIGN.md gives the reasons.
type clock struct {
	wall   func() int64  // this node's wall clock in unix ms; a new group starts from it
	maxGap time.Duration // a longer time between two contacts is an outage

	mu      sync.Mutex
	led     uint64    // the last term in which this replica stamped the entries
	base    int64     // the shard's time in unix ms; 0 if no entry was seen
	at      time.Time // when the shard's time was base
	contact time.Time // the latest evidence of a quorum
	// The time stays between that of the last applied entry and limit.
	applied, limit int64
}

// observe takes the time of an applied entry and the term of the leader that stamped it. A follower adopts that
// time even if its own is ahead. New deadlines count from there, so it would otherwise end them early as leader.
func (c *clock) observe(term uint64, ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.nowLocked()
	if term == c.led && ms <= own && own < c.limit || ms <= own && local.Planted("clock-ahead") {
		c.applied, c.limit = ms, own+maxSilence.Milliseconds()
		return
	}
	c.setLocked(ms)
}

// load takes the time of a state that was read from the disk or from a snapshot.
func (c *clock) load(ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLocked(ms)
}

// stop sets the time, and keeps it there until the next observe or load.
func (c *clock) stop(ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLocked(ms)
	c.limit = ms
}

func (c *clock) setLocked(ms int64) {
	c.base, c.at = ms, time.Now()
	c.applied, c.limit = ms, ms+maxSilence.Milliseconds()
}

// lead notes that this replica stamps the entries of a term, so that they do not set its clock back.
func (c *clock) lead(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.led = term
}

// confirm takes the latest evidence of a quorum. If that shows an outage, the clock returns to the contact before
// it, so that not even the time until the outage was noticed counts.
func (c *clock) confirm(contact time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if runsWithoutQuorum() {
		return
	}
	// A clock that has stopped never makes up for it, because entries may have been stamped meanwhile.
	if now, stopped := time.Now(), c.contact.Add(c.maxGap); c.base != 0 && now.After(stopped) {
		if contact.After(stopped) || !contact.After(c.contact) {
			stopped = c.contact
		}
		c.base, c.at = c.atLocked(stopped), now
	}
	if contact.After(c.contact) {
		c.contact = contact
	}
}

func runsWithoutQuorum() bool {
	return local.Planted("clock-runs-without-quorum") || local.Planted("clock-ahead")
}

// atLocked returns the shard's time at t, provided that the quorum has lasted until then.
func (c *clock) atLocked(t time.Time) int64 {
	return min(max(c.base+max(0, t.Sub(c.at).Milliseconds()), c.applied), c.limit)
}

func (c *clock) nowLocked() int64 {
	now := time.Now()
	if runsWithoutQuorum() && c.limit != c.applied {
		return c.base + now.Sub(c.at).Milliseconds()
	}
	if end := c.contact.Add(c.maxGap); now.After(end) {
		now = end
	}
	return c.atLocked(now)
}

// now is the shard's time in unix ms. The first leader of a new group starts it with its wall clock.
func (c *clock) now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.base == 0 {
		c.setLocked(c.wall())
	}
	return c.nowLocked()
}

// runClocks keeps the clocks of this node's replicas running while they have a quorum.
func (gs *Set) runClocks() {
	for local.Sleep(gs.Ctx, tick.Until(contactEvery)) == nil {
		gs.confirmQuorum(gs.Replicas()...)
		gs.askControlContact()
	}
}

// confirmQuorum passes the evidence of a quorum to the clocks. They need that of the control group too, because
// no node serves clients without it.
func (gs *Set) confirmQuorum(replicas ...*Replica) {
	control := time.Now()
	if g := gs.Group(0); g != nil {
		control = g.QuorumContact()
		if reported := gs.reportedContact.Load(); reported != nil && reported.After(control) {
			control = *reported
		}
	}
	for _, r := range replicas {
		contact := r.Group.QuorumContact()
		if control.Before(contact) {
			contact = control
		}
		r.clock.confirm(contact)
	}
}
