// Package command defines the commands that Flotilla replicates through Raft, and their binary encoding.
//
// It contains the command kinds and their fields, the framing of batches and log entries, and the results
// that the state machines return. Kinds, field numbers and result codes are append-only: a number that has
// been written to a log keeps its meaning forever, and retired numbers stay reserved.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Framing
//
// A Raft log entry consists of a version byte, a header (the proposer's clock, proposal id and node id) and
// the batches of any number of lanes. A lane is the ordered stream of proposals from one node to one shard,
// and a batch is a lane header followed by commands. A lane encodes commands directly into its buffer
// (AppendPublish and similar functions) and frames them with AppendBatch. The leader concatenates the batches
// of many lanes with BuildEntry, without decoding them.
//
// # Aliasing
//
// Decoding does not copy. The strings and byte slices of a decoded value point into the input, which must
// never change afterwards. Raft entries satisfy this. To keep a string without keeping its whole entry in
// memory, use strings.Clone. DecodeResults is the exception: it copies, because its input is a reused frame
// buffer.
//
// # Untrusted input
//
// Decoders never panic, and never allocate according to a declared length or count. The size of the input
// limits what they allocate.
//
// The package does not depend on raft, the state machines or the network. It has no goroutines and no locks.
package command
