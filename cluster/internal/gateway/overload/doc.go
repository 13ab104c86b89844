// Package overload measures how long admitted work waits, passes that to the node's admission control, and reports
// the result as metrics and an alarm. It makes no decision about any client.
//
// # Goroutines and locks
//
// Monitor.Run is its only goroutine. It has no locks.
package overload
