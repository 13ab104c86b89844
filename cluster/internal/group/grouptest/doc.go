// Package grouptest builds a group.Set without Raft, disk or network, for testing packages that read the
// control group. The test applies the commands itself. Use package clustertest to start complete nodes.
package grouptest
