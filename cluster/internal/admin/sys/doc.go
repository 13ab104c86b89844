// Package sys publishes the $SYS topics. Every 10 s it samples each node (sample.go), sums the samples
// (sums.go) and replaces a table of values (values.go). The samples also provide the item counts of lists and
// the addresses to which a draining node redirects its clients (redirect.go).
//
// # What it must not know
//
// Raft and message routing: the values are neither stored nor routed.
//
// # Goroutines
//
// One goroutine takes the samples and owns the sums. In each round it starts and joins one per remote node.
//
// # Lock order
//
// The package has no long-lived locks. Readers get a table that is replaced as a whole.
package sys
