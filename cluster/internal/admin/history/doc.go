// Package history keeps one day of metrics for the dashboard's charts, and merges the latest events of all
// nodes.
//
// A Recorder samples its node's counters every 10 s into a ring in memory. So that the charts outlive a node,
// three nodes, the collectors, fetch the new samples of every node and add them to an archive: the cluster's
// total, and a copy for each of up to 64 nodes. Any other node with a permanent ID archives only its own
// samples. An archive is written to one file without fsync (file.go). Nothing goes through Raft.
//
// A request reads the rings and the archives of all nodes that are up. For each step it uses the one source
// that covers the most node-seconds, so no sample is counted twice and the archives need not agree.
//
// Nodes exchange histogram buckets because quantiles cannot be summed. Samples are aligned by wall clock.
//
// # What it must not know
//
// HTTP and permissions.
//
// # Goroutines
//
// One goroutine reads the file at startup. Run takes samples until the node stops, and starts one goroutine
// that collects samples and writes the file. A request and a round of collecting each start one goroutine per
// node and join them.
//
// # Lock order
//
// The ring and the archive each have a lock, which is never held together with another lock.
package history
