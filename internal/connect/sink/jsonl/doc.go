// Package jsonl implements the file target, which writes one line of JSON per message and fsyncs each batch.
//
// A sink writes only to files that it created. Sessions and instances can therefore share a directory, and
// nothing is ever appended after the partial line that a crash may leave.
//
// The package must not depend on sources or retry logic. It has no goroutines and no locks.
package jsonl
