// Package lookup finds the subscribers of a topic on another node, for tenants whose routes are partitioned.
//
// A Plan says which nodes hold which route keys. A Client sends batched lookups to those holders and fails
// over between them, and Answer is the holder's side. A Budget bounds the size of the messages that wait.
//
// The package knows nothing about messages, sessions, leases or the transport of its requests.
//
// # Goroutines
//
// A Client runs one goroutine for each request in flight, and one while lookups wait for a retry. All are
// started with Node.Go, and end when the node stops.
//
// # Locks
//
// Client.mu and Budget.mu are never nested, and are not held during a request or a callback.
package lookup
