// Package streamload is a light workload of streams, declared queues, consumer groups, delayed messages and
// backfills. It records a history for the checker's rules I42 to I51 and I54 to I56.
//
// The simulation and the suites with real processes share it, so it knows a cluster only through Cluster, and must
// work inside testing/synctest. It injects no faults.
//
// Each client has one goroutine in addition to those of its connection, and Stop joins them. No lock is held while
// another is acquired.
package streamload
