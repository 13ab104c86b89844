// Package msgtime computes the message time of a shard: the time by which its messages expire. Unlike the shard's
// other timers, it counts outages.
//
// Each node keeps recent readings of the clocks of its peers. A shard leader records them in the log, together with
// the message time at which they were taken. Any node can later compare that record with its own readings to learn
// how much time has passed. cluster/internal/group/DESIGN.md gives the reasons.
//
// The package knows nothing of Raft or of the state machines, and starts no goroutines. Clocks.mu is its only lock.
package msgtime
