// Package local is the environment that all packages of a node share: the node's ID, configuration, logger
// and lifetime, the sentinel errors, and the feature levels.
//
// The package knows nothing about Raft groups, lanes, routes or clients. It imports raftfsm, session and
// transport only for fields of Config.
//
// # Goroutines
//
// Other packages start their goroutines with Node.Go. Node.Wait joins them at shutdown.
//
// # Locks
//
// The package has no locks.
package local
