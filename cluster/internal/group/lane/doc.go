// Package lane implements ordered proposal streams. A lane carries commands from this node to one shard, in
// order and exactly once, across leader changes.
//
// A Lane collects commands into batches and keeps up to 16 batches in flight. It resends a batch with the
// same sequence number until the shard has replied. A Merger runs on the shard leader and combines the
// waiting batches into log entries. When a shard splits, its lane forks into one lane for each half.
//
// The package does not interpret commands, locate leaders or look up subscribers. The one exception is
// acknowledgements: a lane coalesces those of a session into one command.
//
// # Goroutines
//
// Each lane and each merger runs on one goroutine (Run), which the caller starts and joins. A command's
// callback runs on the goroutine that learns the outcome, and must not block.
//
// # Locks
//
// Lane.Mu and the lock of a merger are never nested. No lock is held while a batch is passed to the Sender or
// an entry to the group.
package lane
