// Package router validates and matches MQTT topics and topic filters. It contains the subscription trie, the
// mapping of keys to hash slots, and the route table that tells a gateway node where to send a publish.
//
// It does no I/O, and does not depend on connections, sessions, Raft or the network. Its two main types are:
//
//   - [Trie], which maps topic filters to small sets of key-value pairs. The state machines, the local
//     subscribers of a node and the route table all use it as their index. It is not safe for concurrent use.
//   - [Table], the route table of a gateway. It holds one record per (shard, tenant, filter). Apply and Reset
//     update it, and the node calls Match for every publish.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Goroutines
//
// The package starts none.
//
// # Locks
//
// Only Table has locks, in the order applyMu, then mu. applyMu serializes updates, and mu guards the records.
// An update holds mu for at most a few hundred records at a time, so that it does not stall publishes. A
// Match that hits the result cache takes no lock. Callbacks never run under a lock.
package router
