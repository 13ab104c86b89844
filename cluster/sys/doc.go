// Package sys publishes the topics below $SYS. Every 10 s it takes a sample of each node (sample.go), adds
// them up (sums.go) and replaces a table of values (values.go). The samples also give the counts of lists,
// and the ports to which a draining node sends its clients (redirect.go).
//
// # What it must not know
//
// Raft and the way of messages: no value is stored or routed.
//
// # Goroutines
//
// One takes the samples and owns the sums. In each round it starts and joins one for each other node.
//
// # Lock order
//
// It has no lasting locks. Readers get a table that is replaced as a whole.
package sys
