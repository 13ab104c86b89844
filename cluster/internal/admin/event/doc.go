// Package event records node and cluster events for operators. A Log keeps a node's latest events in ring
// buffers. A Stream merges the logs of all nodes by time and can resume where an earlier reader stopped.
//
// # What it must not know
//
// How nodes call each other (see the Peers interface), HTTP, and permissions.
//
// # Goroutines
//
// A Log has none: it records events on the caller's goroutine and never blocks. A Stream has one per node
// that it follows and one that watches for new nodes. Close joins them.
//
// # Lock order
//
// The lock of the lost connections is acquired before a ring's lock.
package event
