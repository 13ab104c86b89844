// Package member decides whether a process is the node that it says it is. It owns the cluster port. Self
// (self.go) is its main type.
//
//   - comeback.go: this process asks the others before it votes, because its disk may be old or a copy.
//   - returning.go: the side of the nodes that are asked.
//   - removed.go, recovery.go, other_cluster.go: nodes that do not belong to this cluster.
//   - waiting.go: what a node says while it waits for others.
//
// # What it must not know
//
// Clients, and changes of the membership. Package control admits and removes nodes, and package form agrees
// on the first members.
//
// # Goroutines
//
// One runs for each accepted link or hello, and one introduces this process to the other nodes. The
// latter starts and joins one for each address that it asks.
//
// # Lock order
//
// Each lock is taken alone. The lock of recoveries is held while their file is written.
package member
