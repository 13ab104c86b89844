// Package report converts a shard's state of a session (its queue, will, subscriptions and shared
// subscriptions) to api/view types.
//
// A running node uses it for its replicas, and flotilla inspect uses it for the files of a stopped node.
//
// # What it must not know
//
// Nodes, connections, Raft groups and files. Times are on the group's clock, and the caller converts them to
// dates.
//
// # Goroutines and lock order
//
// The package has no goroutines or locks. Its functions only read, which is safe while entries are applied.
package report
