// Package raftfsm runs the Raft groups of one node on top of hashicorp/raft. It provides logs, votes, the
// state database, snapshots, proposals, linearizable reads, membership changes and additional safety checks.
// A Host is a node's data directory, and a Group is one replica of one Raft group in it. Package store
// defines the on-disk layout.
//
// The package does not interpret entries and knows nothing about sessions or peer links: a group delivers
// opaque entries to a Machine, over a Layer that the caller provides. No hashicorp/raft type is visible
// outside this package and store, except through StableLog, which an injected store implements. DESIGN.md
// records the design decisions.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Safety checks
//
// The code calls these guards, and each has a test named after it.
//
//   - G1: no heartbeat fast path (serial.go).
//   - G2: detecting a divergent log under an installed snapshot (store/snapshotstore.go, check.go).
//   - G3: the storage watchdog (store/guard.go), and the resignation of a stalled leader (stall.go).
//   - G4: hashicorp/raft's own pipeline is disabled (serial.go).
//   - G5: fail-stop, checksums and the truncation fence (store: guard.go, logstore.go, entry.go).
//   - G6: consistency of the data directory at startup (check.go, store/tail.go, store/stablestore.go).
//   - G8: an error from the state machine stops the node (fsm.go).
//
// # Sites
//
// A group that spans two sites uses the quorums of package quorum instead of majorities. sites.go keeps the sites
// in the Raft configuration, site_commit.go counts the replies to a leader, and site_votes.go those to a candidate.
// GroupConfig.Promotions is called under peers.mu.
//
// # Goroutines
//
// A host has the watchdog, a disk probe and the goroutines of two Pebble databases. A group has those of hashicorp/raft
// (main loop, state machine, snapshots, and two per follower), those of the transport (the listener, and one
// per inbound connection), and its own: watchLeadership, proposals.feed, compact, tellLeadership, one courier
// per follower while it has something to send, and reopen after a failed leadership transfer. Close and Kill
// join all of them, but may abandon a database whose disk has failed.
//
// A trunk has one goroutine that accepts, one per dial in progress and per outgoing stream, and for each
// incoming stream one plus two per group. A leader has one per pipelined message, a follower one per
// AppendEntries on the group's own stream, and a log one while it has unsynced appends. KeepTrunks has one,
// and one per ping. A group has one that accepts its streams, and a tunnel one per request in flight.
//
// # Locks
//
// No lock is held across a channel operation, a sleep or I/O, so that everything can run in testing/synctest.
// Database calls and callbacks count as I/O. The lock orders, outermost first, are proposals.mu, peers.mu,
// leaderEvents.mu; Host.mu; and trunkLink.mu, trunk.mu. No lock is acquired under any other.
// proposals.onLeadership is called under proposals.mu and acquires peers.mu and leaderEvents.mu. The locks of
// the log and the snapshot store protect only memory, because only Raft's main goroutine writes a group's log
// and votes.
package raftfsm
