// Package webhook posts a node's events to HTTP receivers, signed according to Standard Webhooks.
//
// While the process runs, each event is delivered at least once or is counted in a "lost" event. Every node
// posts the control group's events, with the same IDs. If only the leader posted them, they would be lost
// when the leader fails, which is when operators need them most.
//
//   - config.go, hooks.go: configuration, startup and shutdown.
//   - collect.go: copies events from the event log to a receiver's queue.
//   - queue.go: the queued events and the count of lost ones.
//   - post.go, sign.go: batches, retries and signatures.
//
// # What it must not know
//
// Other nodes, Raft, and the meaning of events.
//
// # Goroutines
//
// Each receiver has one goroutine that collects and one that posts. A receiver that hangs therefore does not
// delay the others, and misses only the events that its own queue drops. Hooks.Close joins them.
//
// # Lock order
//
// A queue's lock is never held together with another lock.
package webhook
