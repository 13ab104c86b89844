// Package history tells what the last day was like. A Recorder reads the counters of its node every 10 s
// into a ring in memory. Asked for the cluster, it adds up the rings of all nodes, or merges their newest
// events. Nothing is stored or replicated: a node's part is gone with its process.
//
// Nodes exchange the buckets of histograms, because quantiles cannot be added. Samples are matched by the
// wall clocks of their nodes.
//
// # What it must not know
//
// HTTP, and who may see what.
//
// # Goroutines
//
// Run samples until the node stops. A question has one goroutine for each node, and joins them.
//
// # Lock order
//
// The lock of the ring is taken alone.
package history
