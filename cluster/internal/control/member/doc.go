// Package member owns the cluster port and checks node identity. It detects data directories that were rolled
// back or copied, duplicate processes and removed nodes. Its main type is Self (self.go).
//
//   - comeback.go: the rejoin check, in which this process checks with its peers before it votes.
//   - returning.go: the peers' side of that check.
//   - addresses.go: the addresses that peers have announced.
//   - removed.go, recovery.go, other_cluster.go, other_bootstrap.go: nodes that do not belong to this cluster.
//   - lost_disk.go: a member that has lost its disk and bootstrapped a second cluster.
//   - promotions.go, survey.go: the promotions of a site by an operator, and the reports that precede one.
//   - level.go: the feature level that peers must support.
//   - waiting.go: the status text of a node that is waiting for others.
//
// The package knows nothing about clients and does not change the membership. Package control admits and
// removes nodes, and package form selects the initial members.
//
// # Goroutines
//
// Each accepted link or hello connection has one goroutine. Another one runs the rejoin check, and starts and
// joins one goroutine per address. A third does the same to look for other bootstraps. In a new cluster of one,
// a fourth waits for a call from another cluster.
//
// # Locks
//
// No two locks are held together. The lock of recoveries is held while their file is written.
package member
