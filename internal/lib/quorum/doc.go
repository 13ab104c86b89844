// Package quorum decides which voters of a Raft group can elect a leader and commit an entry when the group spans
// two sites. It has no state and does no I/O, so the broker and the model in its tests run the same rules.
//
//	config.go    the voters of a group, their quorums, and the changes that are safe
//	history.go   the promotions so far
//	election.go  whether a set of replicas can elect a leader
//
// DESIGN.md explains why a promotion loses nothing.
package quorum
