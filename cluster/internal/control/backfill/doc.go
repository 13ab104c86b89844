// Package backfill copies a time range of a stream into the queue of a shared subscription, and feeds consumer
// groups from their streams. See DESIGN.md.
//
// # What it must not know
//
// Sessions, connections and the HTTP API.
//
// # Goroutines
//
// The control leader has one for each running backfill, which Service.Follow starts and stops and the node joins.
// While it writes, it starts and joins one for each partition of the queue.
//
// A shard's leader has one for each partition of a consumer group, which the node joins. It starts and joins at most one
// transfer for each partition of the stream. No other lock is taken under feeders.mu.
package backfill
