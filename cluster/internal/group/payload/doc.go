// Package payload transfers payloads that are too large for one command, by splitting them into parts. Its
// entry point is Carrier (carrier.go).
//
//   - parts.go: deciding when to split a payload.
//   - file.go, spool.go, collect.go: the temporary payload files, their size limit and their deletion.
//   - upload.go, arrivals.go, read.go: uploading to a shard or another node, and reading from a shard.
//   - copy.go, shared.go: one copy of a retained payload for all readers on a node, and for all session
//     queues in a shard.
//   - courtesy.go: throttling transfers while other messages are committing.
//
// The package does not route messages; gateway/carry.go supplies the targets.
//
// # Goroutines
//
// One goroutine deletes files and one deletes shared uploads. Each runs only while there are any.
//
// # Locks
//
// The lock of an arrival is acquired before that of the spool. No other locks are nested. The locks of an
// arrival and of a shardContent are held while one part is written or read, which blocks only that payload.
package payload
