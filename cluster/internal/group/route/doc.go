// Package route distributes subscription routes from the shards to every gateway. A Feed runs on a shard
// leader: it sends the shard's route changes to all gateways and tracks the log index that each has applied.
// A Table is the gateway's side: it holds the routes of all shards and knows whether any are missing.
//
// The package knows nothing about sessions, messages or the transport of its frames.
//
// # Goroutines
//
// Feeds and tables run on their callers' goroutines, except that a table installs a large dump through Table.Go.
//
// # Locks
//
// The locks of a feed and of a table are never nested. A feed holds no lock while it passes a frame to the
// Sender, takes a dump or calls a function that blocks. A table holds its lock while the node adopts a new slot
// map, and releases it before it confirms a frame.
package route
