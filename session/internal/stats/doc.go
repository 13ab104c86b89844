// Package stats measures what clients send and receive: the totals and rates of a connection (Meter), the age
// of its unacknowledged messages (Ages), the recent traffic of closed connections (Closed), and the topics with
// the most publishes (Topics).
//
// Times are nanoseconds of a monotonic clock that the caller supplies. The package depends only on the
// standard library.
//
// # Goroutines and locks
//
// The caller guards a Meter and an Ages. Topics has a leaf lock, and a timer that runs once a second while it
// samples fewer than all publishes. Closed has a leaf lock.
package stats
