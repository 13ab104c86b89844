// Package ask implements node-to-node RPC: it sends a request to a node and waits for the reply. A request to
// the local node bypasses the network. The code calls a request a question. wire/numbers.go assigns the
// request numbers, and each package registers the handlers for its own.
//
// The package does not interpret requests and does not know which node leads a group. Package group sends
// requests to leaders.
//
// # Goroutines
//
// Each incoming request is handled in its own goroutine, with a context that expires after Timeout.
//
// # Locks
//
// The package has no locks.
package ask
