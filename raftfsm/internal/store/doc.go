// Package store implements a node's on-disk storage for Raft: the shared log, the votes, the state database,
// snapshot markers and streams, and their checksums. ../../DESIGN.md lists the files.
//
// Every write passes two safety checks. FailStop stops the node at the first storage error, and Watchdog
// treats a call that does not return as such an error.
//
// The package does not manage the lifecycle of a group. Package raftfsm opens the components, connects them
// through the function fields of Log, Votes and Snapshots, and decides when to take a snapshot and whether a
// replica may start.
//
// # Goroutines
//
// Besides those of Pebble, there is one goroutine for the watchdog, which Close joins, and one per log with
// unsynced appends, which Log.Sync joins. Only Raft's main goroutine writes a group's log and votes.
//
// # Locks
//
// The locks protect only memory. They are never nested and never held across I/O.
package store
