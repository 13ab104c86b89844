// Package payload moves payloads that are too large for a command, in parts. Its entry point is Carrier
// (carrier.go).
//
//   - parts.go, file.go: when a payload is divided, and where a node keeps it meanwhile.
//   - upload.go, arrivals.go, read.go: the way to a shard, to another node, and out of a shard.
//   - courtesy.go: a payload rests while the messages of others commit.
//
// # What it must not know
//
// The receivers of a message. gateway/carry.go names the targets.
//
// # Goroutines
//
// It has none. Its callers wait.
//
// # Lock order
//
// Each lock is taken alone. The locks of an arrival and of a shardContent are held while one part is written
// or read, so only that payload waits.
package payload
