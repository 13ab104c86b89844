// Package msglog implements an append-only log of messages that many consumers read at their own positions.
//
// An entry names a message that the caller stores. Entries are grouped into segments, and each segment is one
// record of the caller's store. A segment counts the copies that consumers hold of its entries, and is freed with
// the last one, wherever it is in the log. A message is released with the last copy of its own entry.
// These counts are not stored: after a load, each consumer calls Hold.
//
// The package is deterministic, does no I/O and has no lock.
package msglog
