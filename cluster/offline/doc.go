// Package offline inspects and recovers the data directories of stopped nodes.
//
// Inspect opens one directory for reading its replicas, logs and state. After a cluster has lost its quorum,
// PlanRecover examines the directories of all surviving nodes and selects the data to continue with, and
// Recovery.Apply carries out the plan. A recovery leaves a record in each directory (Recoveries), which the
// node reads when it starts.
//
// The package contacts running nodes only to check whether a member responds at its address.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Goroutines
//
// PlanRecover contacts all members concurrently and waits for the results. Everything else runs on the
// caller's goroutine.
//
// # Locks
//
// The package has no mutex. An open directory is locked until Close, so a node cannot start on it.
package offline
