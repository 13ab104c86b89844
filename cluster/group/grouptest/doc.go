// Package grouptest makes a group.Set without Raft, disk or network, for the tests of rooms that read the
// control group. A test applies the commands itself. Package clustertest starts whole nodes.
package grouptest
