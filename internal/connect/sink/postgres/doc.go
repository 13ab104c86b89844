// Package postgres implements the postgres target. It writes a batch with one INSERT per table, passing the
// columns as arrays.
//
// Values are sent as text parameters, and the server converts them to the column types. Every type with a
// text representation therefore works, including the types of extensions.
//
// A conflicting row counts as stored only if the table already contains that message; see conflict.go.
//
// The package must not depend on sources or retry logic. It has no goroutines and no locks.
package postgres
