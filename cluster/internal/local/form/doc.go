// Package form bootstraps or joins a cluster. It stores the node's identity (node.json), and either
// bootstraps a new cluster with the other initial members or requests admission from a member of an existing
// one.
//
// The package knows nothing about Raft groups, lanes, routes or clients. It carries the first commands of a
// cluster and the data for the rejoin check, but other packages produce and interpret them.
//
// # Goroutines
//
// The package starts none. Formation.Run blocks until the node belongs to a cluster. HelloServer responds on
// the goroutines that accepted the connections.
//
// # Locks
//
// The lock of HelloServer is never held together with another lock.
package form
