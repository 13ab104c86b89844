// Package raftfsmtest provides test fixtures for Raft groups: an in-memory network that can be partitioned,
// an in-memory disk that can be crashed, a small state machine with an order-sensitive digest, and a cluster
// of hosts built from them. Everything works inside testing/synctest.
//
// The package uses only the exported API of raftfsm. Production code never imports it.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
package raftfsmtest
