// Package jsonl is the target file: a line of JSON for each message, fsynced.
//
// A sink writes only to files that it has made. So sessions and instances can share a directory, and nothing
// follows the half line that a crash may leave.
//
// It must not know sources or retries. It has no goroutines and no locks.
package jsonl
