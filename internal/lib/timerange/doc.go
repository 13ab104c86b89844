// Package timerange parses the two ends of a time range, as the command line and the admin API accept them.
//
// # What it must not know
//
// The clock and the time zone. The caller passes the current time, whose location resolves local times.
//
// # Goroutines
//
// None.
//
// # Lock order
//
// There are no locks.
package timerange
