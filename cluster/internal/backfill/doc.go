// Package backfill copies a time range of a stream into the queue of a shared subscription. See DESIGN.md.
//
// # What it must not know
//
// Sessions, connections and the HTTP API.
//
// # Goroutines
//
// The control leader has one for each running backfill, which Service.Follow starts and stops and the node joins.
// While it writes, it starts and joins one for each partition of the queue. There are no locks.
package backfill
