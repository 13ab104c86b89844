// Package resource measures the CPU time and the memory that this process uses, and finds the limits that its
// cgroups (versions 1 and 2), the Go runtime and the machine set. Budget divides the memory of a node. Ledger
// counts what clients cause, in accounts that consist of Pools.
//
// It imports no other package of the broker. It starts no goroutines, apart from the timer of an Upload. No other lock of
// the package is taken while Pool.mu or Upload.mu is held.
package resource
