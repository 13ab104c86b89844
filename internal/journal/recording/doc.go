// Package recording turns what happens to messages into journal records. Sessions, the gateway and shard
// leaders all report through one Recorder per node.
//
// # Message IDs
//
// Every node derives the same ID from fields that a message already carries, so the records of one message can
// be joined across nodes although nothing is added to the stored or forwarded message. Every record also names
// the publisher and the topic.
//
// # Summaries
//
// A Recorder bounds its cost in two ways, and writes a record with a count for what it leaves out:
//
//   - A fan-out is the set of sessions that one message reaches on one node. FanOutLimit of them are recorded
//     individually.
//   - A stream is the sequence of one publisher's messages on one topic. StreamLimit of them are recorded
//     individually for each second in which they were published. A quiet device's messages are therefore
//     recorded in full, even on their way to a busy subscriber.
//
// Both counts are kept in small hash tables. A collision restarts a count, which only causes more detail.
//
// # Secrets
//
// UserName and WithoutJWT remove tokens from what a client has sent, before it reaches a record, a log or a trace.
//
// # Goroutines and locks
//
// The package starts no goroutines. Its locks are leaves, and are not held while it appends to the journal.
package recording
