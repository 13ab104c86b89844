// Package rounds lets many callers share one request, without ever giving a caller a result that is older than its
// call. It knows nothing about what is requested.
//
// # Goroutines and locks
//
// One goroutine runs for each key while a request is in flight. No other lock is acquired under Group.mu.
package rounds
