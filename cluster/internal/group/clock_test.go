package group

import (
	"testing"
	"testing/synctest"
	"time"
)

// pass lets time pass with a quorum.
func (c *clock) pass(d time.Duration) {
	c.confirm(time.Now())
	for ; d > 0; d -= contactEvery {
		time.Sleep(min(d, contactEvery))
		c.confirm(time.Now())
	}
}

// TestGroupClockFollowsTheLog_I12: the clock goes on from the log's time at the
// rate of the monotonic clock; entries that were under way do not set it back,
// and this node's wall clock has no say once the log has one.
func TestGroupClockFollowsTheLog_I12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock{maxGap: minOutage}
		const logTime = 5_000 // far from the bubble's wall clock
		c.lead(1)
		c.observe(1, logTime)
		c.pass(tellTimeEvery)
		if got := c.now(); got != logTime+10_000 {
			t.Fatalf("after 10 s without entries: %d", got)
		}
		c.observe(1, logTime+9_000) // proposed a second ago
		if got := c.now(); got != logTime+10_000 {
			t.Fatalf("an entry that was under way set the clock to %d", got)
		}
		c.observe(1, logTime+3_700_000)
		if got := c.now(); got != logTime+3_700_000 {
			t.Fatalf("a later entry did not move the clock: %d", got)
		}
		fresh := clock{wall: func() int64 { return logTime }}
		if got := fresh.now(); got != logTime {
			t.Fatalf("a new group starts at %d", got)
		}
	})
}

// TestGroupClockFollowsTheLeader_I12: a leader that has lost time takes the others with it, also those that
// know better, and also by a snapshot; a leader's own entries do not set its clock back by the time that they
// took.
func TestGroupClockFollowsTheLeader_I12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock{maxGap: minOutage}
		c.observe(1, 5_000)
		c.pass(tellTimeEvery)
		c.observe(2, 6_000) // the leader of term 2 started again
		if got := c.now(); got != 6_000 {
			t.Fatalf("the clock is at %d, that of its leader at 6000", got)
		}
		c.pass(time.Second)
		c.load(6_500)
		if got := c.now(); got != 6_500 {
			t.Fatalf("the clock is at %d behind a snapshot of 6500", got)
		}
		c.lead(3)
		stamp := c.now()
		c.pass(30 * time.Millisecond)
		c.observe(3, stamp)
		if got := c.now(); got != stamp+30 {
			t.Fatalf("an entry that took 30 ms set its leader's clock to %d, it was stamped at %d", got, stamp)
		}
	})
}

func TestClockCountsOnlyTimeWithAQuorum_I12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock{maxGap: minOutage}
		want := func(when string, ms int64) {
			t.Helper()
			if got := c.now(); got != ms {
				t.Fatalf("%s, the clock is at %d, want %d", when, got, ms)
			}
		}
		c.observe(1, 1000)
		for range 5 {
			c.pass(time.Second)
			time.Sleep(3 * time.Second)
		}
		c.confirm(time.Time{})
		want("during an outage", 6000)
		c.pass(0)
		want("after five outages", 6000)
		c.observe(1, 4000)
		want("after an outage that only the leader saw", 4000)
		c.lead(2)
		c.pass(time.Hour)
		want("with heartbeats but no commits", 4000+maxSilence.Milliseconds())
		c.observe(2, 14_000)
		want("after the late commit", 14_000)
		c.stop(500)
		c.pass(time.Minute)
		want("during a restore", 500)
		c.observe(2, 500)
		c.pass(time.Second)
		want("after a restore", 1500)
		time.Sleep(minOutage * 3 / 2)
		stamp := c.now()
		c.confirm(time.Now().Add(-minOutage * 3 / 4))
		want("after late evidence", stamp)
	})
}
