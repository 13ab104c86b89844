// Package msglog implements an append-only log of messages that many consumers read at their own positions.
//
// An entry names a message that the caller stores. Entries are grouped into segments, and each segment is one
// record of the caller's store. A segment counts the copies that consumers hold of its entries, and is freed with
// the last one, wherever it is in the log. A message is released with the last copy of its own entry.
// These counts are not stored: after a load, each consumer calls Hold.
//
// A segment keeps only a summary in memory once its record is written. Its entries then come from a bounded cache, or
// from the caller's Source. No result depends on where they are. After an error of a method that changes a log, the
// caller must load the Set again.
//
// The package is deterministic. Methods that change nothing but the cache may run concurrently with each other, and
// Prefetch.Run with all methods.
package msglog
