// Package webhook posts the events of a node to HTTP receivers, signed as Standard Webhooks describes.
//
// An event arrives at least once while the process lives, or an event "lost" counts it. Every node posts the
// events of the control group, under the same ids. If the leader alone did, they would be lost with the
// leader, when operators need them most.
//
//   - config.go, hooks.go: configuration, start and end.
//   - collect.go: from the event log to the queue of a receiver.
//   - queue.go: what waits for a receiver, and what was lost.
//   - post.go, sign.go: batches, retries and signatures.
//
// # What it must not know
//
// Other nodes, Raft, and what an event means.
//
// # Goroutines
//
// Each receiver has one that collects and one that posts. So a receiver that hangs delays no other one, and
// misses only what its own queue drops. Hooks.Close joins them.
//
// # Lock order
//
// The lock of a queue is taken alone.
package webhook
