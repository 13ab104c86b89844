// Package timeline answers queries about the past from the journals of all nodes: the timeline of a client,
// what became of published messages, who lost messages, and past events. It stores nothing and needs no quorum.
//
// The records of all nodes have one order: by time, then by node ID, then by their order in the node's
// journal. A cursor is one position in that order, so its size does not depend on the number of nodes, and any
// node can continue it. A page ends where the search of the slowest node ended.
//
// Drops are not paged. Each node adds up its own records (drops_count.go), and drops.go merges the counts.
//
// The absence of a record proves nothing by itself. Every response therefore names the nodes that did not
// answer, and the gaps that the journals report.
//
// # What it must not know
//
// HTTP, roles, and how a journal stores its records.
//
// # Goroutines
//
// A search starts one goroutine per node and joins them.
//
// # Lock order
//
// There are no locks. Semaphores limit the requests that a node coordinates and the searches that it runs.
package timeline
