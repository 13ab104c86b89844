// Package tick aligns periodic work, so that an idle process wakes once for all of it. Waking costs far more than most
// periodic checks. The ticks follow the wall clock, which also aligns the nodes of a cluster.
package tick
