package local

import (
	"cmp"
	"fmt"
	"time"
)

const (
	// DefaultRoutingLease is the default of LeaseConfig.Routing.
	DefaultRoutingLease = 500 * time.Millisecond
	// MinRoutingLease bounds the rate of renewals.
	MinRoutingLease = 100 * time.Millisecond
)

// LeaseConfig configures the two leases of a gateway (I5).
type LeaseConfig struct {
	// Renew is the longest interval between renewals. Default 1 s.
	Renew time.Duration
	// LostAfter is how long the node lease lasts without renewal. Then the node is declared down. Default 5 s.
	LostAfter time.Duration
	// Routing is how long the routing lease lasts without renewal. Then the gateway pauses publishes, and
	// SUBACKs no longer wait for it. 0 means the default, 500 ms.
	Routing time.Duration
}

// RoutingLength returns Routing, or its default.
func (c LeaseConfig) RoutingLength() time.Duration { return cmp.Or(c.Routing, DefaultRoutingLease) }

// Problems returns what is wrong with the values, for a cluster with the given raft.heartbeat.
func (c LeaseConfig) Problems(heartbeat time.Duration) []string {
	var problems []string
	bad := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	// I27: the failure of the control leader must not cost a gateway its node lease.
	if least := 3*heartbeat + time.Second; c.LostAfter <= least {
		bad("lease.lost_after is %v: it must be above 3 × raft.heartbeat + 1s = %v", c.LostAfter, least)
	}
	if c.Renew <= 0 || c.Renew*3 > c.LostAfter {
		bad("lease.renew is %v: it must be at most a third of lost_after (%v)", c.Renew, c.LostAfter)
	}
	if routing := c.RoutingLength(); routing < MinRoutingLease || routing > c.LostAfter {
		bad("lease.routing is %v: it must be between %v and lost_after (%v)", routing, MinRoutingLease, c.LostAfter)
	}
	return problems
}
