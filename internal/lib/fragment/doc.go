// Package fragment divides a shard's record that does not fit into a Raft log entry, and joins it again.
//
// A split and a restore send records through the log of the receiving shard. A fragment is itself a record, so
// the shard stores, counts and snapshots it like any other, until it loads the copy:
//
//	key    'f', length of the record's key (4 bytes), that key, offset in the record's value (4 bytes)
//	value  length of the record's value (4 bytes), data
//
// Numbers are big endian, so the fragments of a record are adjacent and in order. The package runs inside the
// state machine and must be deterministic.
package fragment
